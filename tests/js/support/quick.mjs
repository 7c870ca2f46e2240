/** Whether this is the quick suite of `make test`. Without QUICK=1, every test runs. */
export const isQuick = process.env.QUICK === "1";

/** The `skip` option for a test that is too slow for the quick suite. */
export const onlyInTestAll = isQuick && "runs in make test-all";
