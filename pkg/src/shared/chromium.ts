/** Whether the browser is built on Chromium, as Chrome and Edge are. */
export const isChromium = (): boolean => /Chrome\//.test(globalThis.navigator?.userAgent);
