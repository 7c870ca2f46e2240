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
  const problem = find("#problem");
  setText(problem, error instanceof Error ? error.message : String(error));
  problem.scrollIntoView({ block: "nearest" });
}

/** Runs what the user asked for, and shows why if it fails. */
export function attempt(action: () => Promise<unknown>): Promise<unknown> {
  setText(find("#problem"), "");
  return action().catch(showProblem);
}

/** Ignores a second tap while `action` runs, and keeps the input if it fails. */
export function onSubmit(form: HTMLFormElement, action: () => Promise<void>): void {
  let isBusy = false;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    await attempt(() => action().then(() => form.reset()));
    isBusy = false;
  });
}

/** The second click of a double click would repeat the action, or hit what the first has moved under the pointer. */
export function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2) return;
  event.preventDefault();
  event.stopPropagation();
}
