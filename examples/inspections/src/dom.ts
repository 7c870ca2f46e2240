/** The element that the page must have. */
export function find<T extends HTMLElement = HTMLElement>(selector: string, root: ParentNode = document): T {
  const element = root.querySelector<T>(selector);
  if (!element) throw new Error(`The page has no ${selector}.`);
  return element;
}

/** A copy of a template's content. */
export function instantiate(selector: string): DocumentFragment {
  return document.importNode(find<HTMLTemplateElement>(selector).content, true);
}

/** Leaves equal text alone, so that a screen reader does not announce it again. */
export function setText(element: HTMLElement, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

export function showProblem(error: unknown): void {
  setText(find("#problem"), error instanceof Error ? error.message : String(error));
}

export function clearProblem(): void {
  setText(find("#problem"), "");
}

/** Runs what the user asked for, and shows why if it fails. */
export function attempt(action: () => Promise<unknown>): Promise<unknown> {
  clearProblem();
  return action().catch(showProblem);
}

/** Like `attempt`. Meanwhile the button shows that it waits, and ignores another press. `disabled` would take its focus. */
export async function press(button: HTMLElement, action: () => Promise<unknown>): Promise<void> {
  if (button.ariaDisabled) return;
  const label = button.textContent;
  button.ariaDisabled = "true";
  setText(button, button.dataset["waiting"] ?? label);
  await attempt(action);
  setText(button, label);
  button.ariaDisabled = null;
}

/** Keeps the input if `action` fails. */
export function onSubmit(form: HTMLFormElement, action: () => Promise<void>): void {
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    press(find("button", form), () => action().then(() => form.reset()));
  });
}

/** The second click of a double click would repeat the action, or hit what the first has moved under the pointer. */
export function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2) return;
  event.preventDefault();
  event.stopPropagation();
}
