// examples/rest-app, built and on its own server, behind a link that a test controls.
import { appendFile, mkdtemp } from "node:fs/promises";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { openPage } from "../../js/support/browsers.mjs";
import { press, shows, until } from "../../js/support/on-page.mjs";
import { serve } from "../../js/support/server.mjs";
import { open } from "../../packaging/support/browser.mjs";
import { project, run, start } from "./project.mjs";

const PAGE_OPTIONS = { allow: ["/api/", "ERR_INTERNET_DISCONNECTED"] };
const folder = await project("../../examples/rest-app");
await run(folder, "tsc");
await appendFile(
  join(folder, "src/main.tsx"),
  'import { createRest } from "./rest"; Object.assign(window, { rest, client, createRest });',
);
await run(folder, "vite build");

/** `carry(request, forward)` gives the answer to an API request. Without one, the connection is reset. */
export const UP = (_request, forward) => forward();
export const DOWN = () => {};
export const LOSES_ANSWERS = async ({ method }, forward) => {
  const answer = await forward();
  return method === "GET" ? answer : undefined;
};

async function startServer(t) {
  const data = await mkdtemp(join(folder, "data-"));
  const { url: origin } = await start(t, folder, `env PORT=0 DATA="${data}" vite preview`);
  const server = { carry: UP, requests: [] };
  async function pass(incoming, response) {
    const { method, url } = incoming;
    const [headers, body] = [{ ...incoming.headers, "accept-encoding": "identity" }, await buffer(incoming)];
    const forward = () => fetch(new URL(url, origin), { method, headers, body: body.length > 0 ? body : null });
    const isApi = url.startsWith("/api/");
    if (isApi) server.requests.push({ method, url, headers, body });
    const answer = await (isApi ? server.carry : UP)({ method, url }, forward);
    if (!answer) return response.destroy();
    return response
      .writeHead(answer.status, Object.fromEntries(answer.headers))
      .end(Buffer.from(await answer.arrayBuffer()));
  }
  // A test may end during a download.
  const link = await serve({ handle: (request, response) => pass(request, response).catch(() => response.destroy()) });
  t.after(link.close);
  /** As another device. */
  async function call(method, path, json, more) {
    const headers = { Authorization: "Bearer home", "Content-Type": "application/json", ...more };
    return (await fetch(`${origin}api${path}`, { method, headers, body: JSON.stringify(json) })).json();
  }
  const tasks = async () => (await call("GET", "/tasks")).map(({ etag: _, ...task }) => task);
  return Object.assign(server, {
    url: link.url,
    call,
    tasks,
    titles: async () => (await tasks()).map(({ title }) => title),
  });
}

function tabOf(page, server) {
  const click = (text, within = "main") => press(page, `${within} button:enabled`, { text });
  const read = (expression) => () => page.evaluate(expression).catch(() => {});
  const unsent = (...states) =>
    shows(read("rest.writes().map(({ row }) => row.reason?.status ?? row.reason?.kind)"), states);
  async function submit(title) {
    await page.locator("dialog input").click({ count: 3 });
    await page.keyboard.type(`${title}\n`);
  }
  async function save(title) {
    await submit(title);
    await until(page, () => !document.querySelector("dialog"));
  }
  return {
    page,
    click,
    submit,
    save,
    unsent,
    add: (title) => click("Add").then(() => save(title)),
    edit: (row, title) => click("Edit", `li:nth-child(${row})`).then(() => save(title)),
    lists: (...titles) =>
      shows(read("[...document.querySelectorAll('li:not([inert]) label')].map((label) => label.textContent)"), titles),
    hasCopy: (text) => until(page, (text) => localStorage.REACT_QUERY_OFFLINE_CACHE?.includes(text), text),
    panel: (button) => page.locator(`pocket-unsent >>> [part~=${button}]`).click(),
    another: async () => tabOf(await openPage(page.browserContext(), server.url, PAGE_OPTIONS), server),
    /** `rest.fetch` with a Request, as axios and ky call it. */
    call: (method, path, json, version) =>
      page.evaluate(
        async ({ method, path, json, version }) => {
          const headers = {
            Authorization: "Bearer home",
            "Content-Type": "application/json",
            ...(version && { "If-Match": version }),
          };
          const response = await globalThis.rest.fetch(
            new Request(`/api${path}`, { method, headers, body: JSON.stringify(json) }),
          );
          return { status: response.status, etag: response.headers.get("etag"), json: await response.json() };
        },
        { method, path, json, version },
      ),
    /** Waits until only writes that were refused with these statuses, or superseded, are left. */
    async reconnect(...statuses) {
      server.carry = UP;
      await page.evaluate("rest.offline.flush({ timeout: 60_000 })");
      await unsent(...statuses);
    },
  };
}

/** A test that starts with the API out of reach, after the app has read two tasks. */
export function scenario(title, steps) {
  test(title, { timeout: 120_000 }, async (t) => {
    const server = await startServer(t);
    for (const title of ["one", "two"]) await server.call("POST", "/tasks", { title });
    const tab = tabOf(await open(t, server.url, PAGE_OPTIONS), server);
    tab.page.on("dialog", (dialog) => dialog.accept());
    await tab.click("Sign in as home");
    await tab.hasCopy("two");
    await until(tab.page, () => navigator.serviceWorker.controller && !globalThis.client.isFetching());
    server.carry = DOWN;
    await steps(tab, server, t);
    tab.page.check();
  });
}
