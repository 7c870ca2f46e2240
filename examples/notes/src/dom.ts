/** The element that the page must have. */
export function find<T extends HTMLElement = HTMLElement>(selector: string, root: ParentNode = document): T {
  const element = root.querySelector<T>(selector);
  if (!element) throw new Error(`The page has no ${selector}.`);
  return element;
}

/** A copy of a template's element. */
export function instantiate(selector: string): HTMLElement {
  return document.importNode(find("*", find<HTMLTemplateElement>(selector).content), true);
}

/** Leaves equal text alone, so that a screen reader does not announce it again. */
export function setText(element: HTMLElement, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

let firstClicked: Element | null = null;

/**
 * The second click of a double click would repeat the action, or hit what the first has moved under the pointer.
 * It counts only if both are on the same control of the class "repeatable".
 */
export function ignoreSecondClick(event: MouseEvent): void {
  const control = (event.target as Element).closest(".repeatable");
  if (event.detail < 2) firstClicked = control;
  if (event.detail < 2 || (control && control === firstClicked)) return;
  event.preventDefault();
  event.stopPropagation();
}
