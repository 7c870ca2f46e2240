// @ts-check
// What every page does about double clicks, blank fields, and lists that change during a click.

/** @param {Event} event */
function ignore(event) {
  event.preventDefault();
  event.stopPropagation();
}

/** The control that the last click has used. @type {Element | null} */
let used = null;

/**
 * In a quick series of clicks, the later ones count only on the same control, and only if that is an input or has
 * `data-repeats`. Otherwise they would repeat what can be done once, or hit what has moved under the pointer.
 * @param {MouseEvent} event
 */
function ignoreStrayClick(event) {
  const target = /** @type {Element} */ (event.target);
  const control = target.closest("label")?.control ?? target.closest("button, input");
  const isRepeat = control === used && control?.matches("input, [data-repeats]");
  if (event.detail > 1 && !isRepeat) ignore(event);
  else used = control;
}

/** `required` accepts spaces, so a form is validated again without them. @param {SubmitEvent} event */
function trimFields(event) {
  const form = /** @type {HTMLFormElement} */ (event.target);
  for (const field of form.querySelectorAll("input")) {
    if (field.type === "text") field.value = field.value.trim();
  }
  if (!form.reportValidity()) ignore(event);
}

/** @type {Promise<void> | undefined} */
let clicking;

/** Await this before drawing. A click is lost if its control moves between the press and the release. */
export const afterClick = () => clicking;

/** @param {PointerEvent} event */
function notePress({ button, target }) {
  // A select is left out: its menu swallows the release.
  if (button !== 0 || !(/** @type {Element} */ (target).closest("button, a, label"))) return;
  clicking = new Promise((resolve) => {
    const listening = new AbortController();
    function end() {
      listening.abort();
      // The click event follows the release.
      setTimeout(resolve);
    }
    for (const type of ["pointerup", "pointercancel", "contextmenu"]) {
      addEventListener(type, end, { capture: true, signal: listening.signal });
    }
    addEventListener("blur", end, { signal: listening.signal });
  });
}

addEventListener("click", ignoreStrayClick, { capture: true });
addEventListener("submit", trimFields, { capture: true });
addEventListener("pointerdown", notePress, { capture: true });
