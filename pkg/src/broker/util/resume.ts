// The events after which a back-off is outdated.

/** Calls `resume` when the device comes online or the page becomes visible. Returns the function that stops listening. */
export function onResume(resume: () => void): () => void {
  const { document } = globalThis as { document?: Document };
  const ifVisible = (): void => {
    if (document?.visibilityState === "visible") resume();
  };
  globalThis.addEventListener?.("online", resume);
  document?.addEventListener?.("visibilitychange", ifVisible);
  return (): void => {
    globalThis.removeEventListener?.("online", resume);
    document?.removeEventListener?.("visibilitychange", ifVisible);
  };
}
