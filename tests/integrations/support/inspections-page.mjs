// What a user does and sees in examples/inspections.
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

/** @typedef {import("puppeteer-core").Page & { check(): void }} Page */

/** @type {(page: Page, selector: string) => Promise<void>} */
export const click = (page, selector) => page.locator(selector).click();

/** @type {(page: Page, name: string, password?: string) => Promise<void>} */
export async function signIn(page, name, password = name) {
  await page.locator("[name=username]").fill(name);
  await page.locator("[name=password]").fill(password);
  await click(page, "#sign-in button");
}

/**
 * Waits for the list item of the record with this text.
 * @type {(page: Page, text: string) => Promise<import("puppeteer-core").ElementHandle>}
 */
export const itemOf = (page, text) =>
  page.waitForFunction(
    (wanted) =>
      [...document.querySelectorAll(".text")].find(({ textContent }) => textContent === wanted)?.closest("li"),
    { polling: "mutation" },
    text,
  );

/**
 * Adds an inspection, or a finding to the inspection `parent`.
 * @type {(page: Page, text: string, parent?: string) => Promise<void>}
 */
export async function add(page, text, parent) {
  const input = await (parent
    ? (await itemOf(page, parent)).$(".add input")
    : page.waitForSelector("#new-inspection input", { visible: true }));
  await input.type(`${text}\n`);
  await itemOf(page, text);
  await page.waitForFunction(({ value }) => value === "", { polling: 20 }, input);
}

/**
 * Draws noise in the format that `name` ends with, saves it in `folder`, and picks that file for a finding. Resolves with its bytes.
 * @type {(page: Page, finding: string, file: { folder: string, name: string, side?: number }) => Promise<Buffer>}
 */
export async function addPhoto(page, finding, { folder, name, side = 16 }) {
  const url = await page.evaluate(
    (type, size) => {
      const canvas = Object.assign(document.createElement("canvas"), { width: size, height: size });
      const noise = Uint8ClampedArray.from({ length: size * size * 4 }, () => Math.random() * 256);
      canvas.getContext("2d").putImageData(new ImageData(noise, size), 0, 0);
      return canvas.toDataURL(type);
    },
    `image/${name.split(".")[1]}`,
    side,
  );
  const bytes = Buffer.from(url.split(",")[1], "base64");
  await writeFile(join(folder, name), bytes);
  await (await (await itemOf(page, finding)).$("[type=file]")).uploadFile(join(folder, name));
  await itemOf(page, name);
  return bytes;
}

/**
 * Waits until the page lists exactly these records, each as "text: State. Reason".
 * @type {(page: Page, expected: string[]) => Promise<void>}
 */
export async function shows(page, expected) {
  const read = `JSON.stringify([...document.querySelectorAll(".record")].map((record) => {
    const [text, state, reason] = [".text", ".state", ".reason"].map((part) => record.querySelector(part).textContent);
    return (text + ": " + state + ". " + reason).trim();
  }))`;
  await page
    .waitForFunction(`${read} === ${JSON.stringify(JSON.stringify(expected))}`, { polling: 20 })
    .catch(async (error) => {
      page.check();
      assert.deepEqual(JSON.parse(await page.evaluate(read)), expected);
      throw error;
    });
  page.check();
}

/**
 * Withholds the next answer to a request that matches `urlPattern`. `arrived` resolves with its `status`, and `lose()`, which fails the request.
 * @param {Page} page
 * @param {string} urlPattern
 */
export async function holdAnswer(page, urlPattern) {
  const devtools = await page.createCDPSession();
  const arrived = new Promise((resolve) =>
    devtools.on("Fetch.requestPaused", ({ requestId, responseStatusCode: status }) => {
      const lose = () => devtools.send("Fetch.failRequest", { requestId, errorReason: "ConnectionReset" });
      if (status === undefined) return lose();
      resolve({ status, lose: () => lose().then(() => devtools.detach()) });
    }),
  );
  await devtools.send("Fetch.enable", { patterns: [{ urlPattern, requestStage: "Response" }] });
  return { arrived };
}
