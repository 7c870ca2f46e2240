// The forms of the current document.

/** Any control has the members that are read of it, or gives undefined. */
export const controlsOf = (form: HTMLFormElement): HTMLInputElement[] =>
  ([...form.elements] as HTMLInputElement[]).filter(({ name, disabled }) => name && !disabled);

/** Words, markup or JSON, unlike a count, a version, a time or a signature. */
export const isProse = (value: string): boolean => /[<{]|[a-z]\W* [a-z]|[^ -~]/i.test(value);

export function onNewElements(listener: () => void): MutationObserver {
  const observer = new MutationObserver(listener);
  observer.observe(document, { childList: true, subtree: true });
  return observer;
}
