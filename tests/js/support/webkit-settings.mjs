// The environment of every WebKitGTK that the tests start.

/**
 * With its default compilers WebKitGTK 2.50 now and then traps in safe Rust, or computes a wrong value: see "WebKit" in docs/browsers.md.
 * Later versions mend races in how compiled code replaces older code (WebKit bug 307669), so the tests compile on one thread and without the
 * optimizing tier. STOCK_WEBKIT=1 runs with the defaults: try that with each new WebKitGTK.
 */
const COMPILERS = process.env.STOCK_WEBKIT ? {} : { JSC_useConcurrentJIT: "0", JSC_useOMGJIT: "0" };

export const WEBKIT_SETTINGS = {
  ...COMPILERS,
  // Its sandbox needs user namespaces, which root in a container does not have. Only our own pages are opened.
  WEBKIT_DISABLE_SANDBOX_THIS_IS_DANGEROUS: "1",
};
