// @ts-check
// Runs what a visitor asks for, and logs its error.
import { byId } from "./dom.js";
import { logRefusal } from "./view-log.js";

/** @param {string} what names the action in the log @param {() => Promise<unknown>} action @returns {Promise<void>} */
export async function act(what, action) {
  try {
    await action();
  } catch (error) {
    logRefusal(what, error);
  }
}

let last = Promise.resolve();

/**
 * As `act`, but after the earlier such actions. For one that builds on its last result, so that quick clicks add up.
 * @type {typeof act}
 */
export function actInTurn(what, action) {
  last = last.then(() => act(what, action));
  return last;
}

/** @param {string} id of the button @param {string} what @param {() => Promise<unknown>} action @param {typeof act} [run] */
export function onPress(id, what, action, run = act) {
  byId(id).addEventListener("click", () => run(what, action));
}

/**
 * Gives the text of a form's required field to `action`. The field is emptied at once, so that a second submit has
 * nothing to send. It gets the text back if the action fails.
 * @param {string} id of the field
 * @param {string} what
 * @param {(text: string) => Promise<unknown>} action
 */
export function onSubmit(id, what, action) {
  const field = /** @type {HTMLInputElement} */ (byId(id));
  field.form?.addEventListener("submit", (event) => {
    event.preventDefault();
    const text = field.value;
    field.value = "";
    void act(what, () =>
      action(text).catch((error) => {
        field.value ||= text;
        throw error;
      }),
    );
  });
}
