/** What a person does on www/form.html, for its tests and for `make demo ONCE=1`. */
import { press, shows, until } from "../support/on-page.mjs";

/** @typedef {import("puppeteer-core").Page} Page */

/** Moves switches, and waits until the server knows. @param {Page} page @param {("online" | "open")[]} ids @returns {Promise<void>} */
export async function flip(page, ...ids) {
  for (const id of ids) {
    await press(page, `#${id}:enabled`);
    await until(page, () => !document.querySelector("#switches[aria-busy]"));
  }
}

/** @param {Page} page @param {string} dish @returns {Promise<void>} */
export const fill = (page, dish) =>
  page.$eval(
    "#dish",
    (input, value) => {
      input.value = value;
    },
    dish,
  );

/** Places an order, and waits for a message that starts with `outcome`. @param {Page} page @param {string} dish @param {string} outcome @returns {Promise<void>} */
export async function order(page, dish, outcome) {
  // Without this click, two orders in a row could count as a double click.
  await press(page, "#dish");
  await fill(page, dish);
  await press(page, "#place");
  await until(page, (start) => document.querySelector("#outcome").textContent.startsWith(start), outcome);
}

/** Waits until these elements have these texts. @param {Page} page @param {string} selector @param {string[]} texts @returns {Promise<void>} */
export const lists = (page, selector, texts) =>
  shows(() => page.$$eval(selector, (all) => all.map((each) => each.textContent)), texts);

/** Waits until these parts of `<pocket-unsent>` have these texts. @param {Page} page @param {string} part @param {string[]} texts @returns {Promise<void>} */
export const listsUnsent = (page, part, texts) =>
  shows(
    () =>
      page.$eval(
        "#unsent",
        ({ shadowRoot }, name) => [...shadowRoot.querySelectorAll(`[part~=${name}]`)].map((each) => each.textContent),
        part,
      ),
    texts,
  );
