/** The page's end of remote.mjs: makes the calls that the server asks for, and reports what goes wrong. */

/** Milliseconds between signs of life. They are rare, so that few rounds contain one. */
const PULSE = 15_000;
const { path, module } = Object.fromEntries(new URLSearchParams(location.search));

/** @param {import("./remote.mjs").Report["kind"]} kind @param {unknown} [value] @returns {Promise<Response>} */
const post = (kind, value) => fetch(path, { method: "POST", body: JSON.stringify({ kind, value }) });

/** Firefox's stacks lack the message. @param {any} error @returns {string} */
const describe = (error) => `${error}\n${error?.stack?.replace(`${error}\n`, "") ?? ""}`.trim();

/** @type {Promise<unknown> | undefined} */
let reported;
/** @param {...unknown} parts @returns {void} */
function report(...parts) {
  reported ??= post("error", parts.map(describe).join(" "));
}

/** @param {typeof globalThis} scope @returns {void} */
function watchErrors(scope) {
  scope.addEventListener("error", ({ error, message }) => report("uncaught:", error ?? message));
  scope.addEventListener("unhandledrejection", ({ reason }) => report("unhandled rejection:", reason));
  scope.console.error = (...parts) => report("console:", ...parts);
}

watchErrors(globalThis);
document.addEventListener("load", ({ target }) => target.contentWindow && watchErrors(target.contentWindow), true);
setInterval(post, PULSE, "alive");

try {
  for (let value; !reported;) {
    const { name, argument } = await (await post("answer", value)).json();
    value = await (await import(module))[name](argument);
    // An unhandled rejection is announced in a later task.
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
} catch (error) {
  report(error);
}
