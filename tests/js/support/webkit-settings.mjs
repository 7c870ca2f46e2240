// The environment of every WebKitGTK that the tests start.

/**
 * WebKitGTK 2.50 now and then corrupts the stack in code of the BBQ tier: see "The browsers" in tests/README.md. Any test may run wasm on several
 * threads, so all run without that tier. STOCK_WEBKIT=1 runs with the defaults: try that with each new WebKitGTK.
 */
const COMPILERS = process.env.STOCK_WEBKIT ? {} : { JSC_useBBQJIT: "0" };

export const WEBKIT_SETTINGS = {
  ...COMPILERS,
  // Its sandbox needs user namespaces, which root in a container does not have. Only our own pages are opened.
  WEBKIT_DISABLE_SANDBOX_THIS_IS_DANGEROUS: "1",
};
