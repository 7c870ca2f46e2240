// The components of docs/recipes/frameworks.md, built by Vite and in its dev server.
import assert from "node:assert/strict";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { ROOT } from "../js/support/paths.mjs";
import { host, open } from "./support/browser.mjs";
import { edit, savesWithoutEngine, shows, versionsThatSend } from "./support/note-app.mjs";
import { project, run, start, VITE } from "./support/project.mjs";

const COMPONENTS = { react: "Note.jsx", svelte: "Note.svelte", vue: "Note.vue" };
const LIMIT = { timeout: 180_000 };

const folder = await project("fixtures/frameworks");
// With this target, Vite warns of a top-level await.
const built = await run(folder, `"${VITE[8]}" build --target es2021 2>&1`);
const dist = join(folder, "dist");

test("the app has no top-level await", () => assert.doesNotMatch(built.stdout, /Top-level await/));

test("rendered on a server, the components leave no listener and open no broker", LIMIT, async () => {
  const { stdout, stderr } = await run(folder, "node render.js");
  assert.deepEqual([JSON.parse(stdout), stderr], [{ react: 0, svelte: 0, vue: 0 }, ""]);
});

async function openBuilt(t, framework) {
  const page = await open(t, `${await host(t, dist)}?${framework}`);
  await shows(page, "0 unsent");
  return page;
}

for (const framework of Object.keys(COMPONENTS)) {
  test(`${framework}: the app renders and saves while the wasm hangs or fails, and sends later`, LIMIT, (t) =>
    savesWithoutEngine(t, dist, `?${framework}`),
  );
}

test("failed and delayed messages show as unsent, although `count` is 0", async (t) => {
  const handle = (request, response) => request.url === "/api/notes" && Boolean(response.writeHead(422).end());
  const page = await open(t, `${await host(t, dist, { handle })}?vue`, { allow: ["/api/notes", "422"] });
  await shows(page, "0 unsent");
  await page.click("button");
  const count = await page.evaluate(async () => {
    const broker = await globalThis.app.openBroker("notes");
    for await (const failed of globalThis.app.watch(broker, (views) => views.failed().first())) if (failed) break;
    await broker.enqueue("changes", {}, { delay: 3_600_000 });
    return broker.count("changes");
  });
  assert.equal(count, 0);
  await shows(page, "2 unsent");
});

/** Edits a component, and then twice the handler, in Vite's dev server. Returns the versions of the handler that send afterwards. */
async function afterHotUpdates(t, { framework, component, handler = "outbox.js", prepare, reloads = true }) {
  await cp(join(ROOT, "tests/packaging/fixtures/frameworks"), folder, { recursive: true });
  await prepare?.();
  const { url } = await start(t, folder, `"${VITE[8]}" --host 127.0.0.1 --port 0`);
  // A page misses the edits that come before it has connected.
  const connection = (page) =>
    new Promise((resolve) => page.on("console", (message) => message.text() === "[vite] connected." && resolve()));
  let connected;
  const page = await open(t, `${url}?${framework}`, {
    before: (page) => {
      connected = connection(page);
    },
  });
  await connected;
  await shows(page, "0 unsent");
  await page.evaluate(() => {
    globalThis.isFirstLoad = true;
  });
  await edit(join(folder, component), />\s*Send\s*</, ">Post<");
  await shows(page, "Post", "button");
  assert.ok(await page.evaluate(() => globalThis.isFirstLoad), "a component is updated without a reload");
  for (const version of [2, 3]) {
    const reconnected = connection(page);
    await edit(
      join(folder, handler),
      /replay\(.*?\)(.*) unsent[^`]*`/s,
      `replay({ headers: { Version: "${version}" } })$1 unsent in ${version}\``,
    );
    if (reloads) await reconnected;
    await shows(page, `0 unsent in ${version}`);
  }
  return versionsThatSend(page);
}

for (const [framework, component] of Object.entries(COMPONENTS)) {
  test(`${framework}: after hot updates only the latest handler sends`, LIMIT, async (t) => {
    assert.deepEqual(await afterHotUpdates(t, { framework, component }), ["3"]);
  });
}

test("React's hooks: after hot updates only the latest handler sends", LIMIT, async (t) => {
  assert.deepEqual(
    await afterHotUpdates(t, { framework: "hooks", component: "Hooks.jsx", handler: "Hooks.jsx", reloads: false }),
    ["3"],
  );
});

test("control: without the reload, three versions of the handler send", LIMIT, async (t) => {
  const prepare = () => edit(join(folder, "outbox.js"), /^import\.meta\.hot.*/m, "");
  assert.deepEqual(await afterHotUpdates(t, { framework: "vue", component: "Note.vue", prepare, reloads: false }), [
    "2",
    "3",
    null,
  ]);
});

test("the state of Svelte and Vue is stored as it was at the call", async (t) => {
  const page = await openBuilt(t, "svelte");
  const bodies = await page.evaluate(async () => {
    const { openBroker, reactive, svelteState } = globalThis.app;
    const broker = await openBroker("other", { definitions: { queues: { outbox: {} } } });
    for (const note of [svelteState({ text: "milk" }), reactive({ text: "tea" })]) {
      const stored = broker.enqueue("outbox", note);
      note.text = "";
      await stored;
    }
    return (await broker.receive("outbox", { top: Infinity })).map(({ body }) => body);
  });
  assert.deepEqual(bodies, [{ text: "milk" }, { text: "tea" }]);
});

test("a live value works with Svelte's `get` and `derived`, and like an activation in Vue's `reactive` and `ref`", async (t) => {
  const page = await openBuilt(t, "svelte");
  const seen = await page.evaluate(async () => {
    const { openBroker, watch, derived, get, reactive, ref } = globalThis.app;
    const broker = await openBroker("other", { definitions: { queues: { outbox: {} } } });
    const waiting = watch(broker, (views) => views.count("outbox"));
    await waiting[Symbol.asyncIterator]().next();
    const seen = [get(waiting), get(derived(waiting, (count) => count + 1))];
    for (const live of [reactive(waiting), ref(waiting).value]) {
      live.subscribe((count) => seen.push(count))();
      seen.push(live.getSnapshot(), live.error === undefined, (await live[Symbol.asyncIterator]().next()).value);
    }
    const activation = ref(broker.activate("outbox", () => {})).value;
    await activation.idle();
    await activation.stop();
    await activation.done;
    return [...seen, activation.readers];
  });
  assert.deepEqual(seen, [0, 1, 0, 0, true, 0, 0, 0, true, 0, 0]);
  page.check();
});
