/** pocket-broker/react with the development builds of React 18 and 19, in StrictMode. A warning from React fails a test. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { allowErrors, inPage, scripts, withPages } from "../../fixtures/harness.mjs";
import { serveWasm } from "../../fixtures/wasm-server.mjs";
import { bundle } from "../../support/example.mjs";
import { packedPackage } from "../../support/packed.mjs";
import { ROOT } from "../../support/paths.mjs";

const ALIASES = { 18: { react: "react-18", "react-dom": "react-dom-18" }, 19: {} };
// Beside the package's modules, so that the hooks use the page's copy of it.
const kit = (major) => `/pkg/dist/react-${major}.js`;
for (const [major, alias] of Object.entries(ALIASES)) {
  const options = { alias, absWorkingDir: `${ROOT}tests/js`, external: ["*/shared.js"] };
  scripts.set(kit(major), await bundle('export * from "./react.jsx"', options));
}

// React 18 also reports what a boundary has caught.
allowErrors("The above error occurred", "on purpose", "/flaky.wasm");

/** Like `inPage`, once per version. The body gets the exports of fixtures/react.jsx in place of an argument. */
function withReact(title, body, majors = Object.keys(ALIASES)) {
  for (const major of majors) {
    inPage(`${title} (React ${major})`, `async (h, pb) => {
      const react = await import("${kit(major)}");
      if (parseInt(react.version) !== ${major}) throw new Error("this is React " + react.version);
      await (${body})(h, pb, react);
    }`);
  }
}

withReact("useBroker opens once, and closes on unmount", async (h, _, { mount, useBroker }) => {
  let opened = 0;
  const open = () => { opened += 1; return h.openShop(); };
  const view = mount(h, () => useBroker(open));
  h.equal(view.value, undefined);
  const broker = await view.ready();
  view.render({});
  await h.order(broker);
  h.equal([opened, view.value === broker], [1, true]);
  view.unmount();
  h.equal(await h.next(broker, "close"), { reason: "closed" });
});

withReact("useBroker never shows the broker of earlier props, and keeps that of equal ones", async (h, pb, { mount, useBroker }) => {
  const [ann, bob] = [await h.open(), await h.open()].map(({ name }) => name);
  const view = mount(h, ({ name }) => useBroker(() => pb.openBroker(name)), { name: ann });
  const first = await view.ready();
  view.render({ name: ann });
  h.ok(view.value === first);
  const closed = h.next(first, "close");
  view.render({ name: bob });
  await closed;
  h.equal((await view.ready()).name, bob);
  h.equal(view.history.filter(([{ name }, broker]) => broker && broker.name !== name).length, 0);

  const unnamed = mount(h, () => useBroker(() => pb.openBroker(crypto.randomUUID(), { storage: "memory" })));
  const only = await unnamed.ready();
  unnamed.render({});
  h.ok(unnamed.value === only, "a name that is made up at each call is no change");
});

withReact("useBroker follows a function that waits before it opens", async (h, _, { mount, useBroker }) => {
  const [ann, bob] = [await h.open(), await h.open()].map(({ name }) => name);
  const memoized = { [ann]: () => h.open({}, ann), [bob]: () => h.open({}, bob) };
  for (const isInline of [false, true]) {
    const view = mount(h, ({ name }) => useBroker(isInline ? () => h.open({}, name) : memoized[name]), { name: ann });
    const closed = h.next(await view.ready(), "close");
    view.render({ name: bob });
    if (!isInline) h.equal(view.value, undefined);
    await closed;
    await h.until(() => view.value?.name === bob, "the next user's broker");
  }
});

withReact("useWatch without deps follows the props that its query uses", async (h, _, { mount, useWatch }) => {
  const broker = await h.open({ definitions: { queues: { notes: {} } } });
  for (const key of ["ann", "bob"]) await broker.enqueue("notes", { by: key, file: new Uint8Array(1) }, { key });
  const byKey = mount(h, ({ user }) => (
    useWatch(broker, async (views) => (await views.pending("notes", { key: user }).first()).body.by)
  ), { user: "ann" });
  await byKey.shows("ann");
  byKey.render({ user: "bob" });
  await byKey.shows("bob");
  h.equal(byKey.history.filter(([{ user }, value]) => value && value !== user), []);

  const reads = [];
  const filtered = mount(h, ({ user, turn }) => useWatch(broker, async (views) => {
    const rows = await views.select("notes").toArray();
    reads.push(turn);
    return rows.filter(({ key }) => key === user);
  }), { user: "ann" });
  const rows = await filtered.ready();
  for (const turn of [1, 2]) {
    filtered.render({ user: "ann", turn });
    await h.until(() => reads.includes(turn), "the read after the render");
  }
  h.ok(filtered.history.every(([, value]) => !value || value === rows), "an equal result is kept");
  filtered.render({ user: "bob" });
  await h.until(() => filtered.value[0].key === "bob", "the next user's rows");
});

withReact("useBroker closes a broker that opens after the unmount", async (h, _, { mount, useBroker }) => {
  let finish;
  const view = mount(h, () => useBroker(() => new Promise((resolve) => { finish = resolve; })));
  const broker = await h.open();
  view.unmount();
  finish(broker);
  h.equal(await h.next(broker, "close"), { reason: "closed" });
});

withPages("useBroker outlasts a cut download, a lost server and a 503, and throws a 404", 1, async ([page], context) => {
  await page.run(async (h, _, [kit, wasm]) => {
    const { mount, useBroker } = await import(kit);
    const timers = h.stopTimers();
    const reasons = [];
    const useFlaky = () => useBroker(() => timers.waitFor(h.open({ wasm })).catch((error) => {
      reasons.push(error.details.reason);
      throw error;
    }));
    await fetch(`${wasm}/set?404`);
    const broken = mount(h, useFlaky);
    h.match((await h.until(() => broken.error)).message, /404/);

    let view;
    for (const [mode, reason] of [["cut", "interrupted"], ["refuse", "unreachable"], ["503", "unavailable"]]) {
      await fetch(`${wasm}/set?${mode}`);
      view ??= mount(h, useFlaky);
      await timers.advanceUntil(() => reasons.includes(reason), reason);
      h.equal([view.value, view.error], [undefined, undefined]);
    }
    await fetch(`${wasm}/set?whole`);
    dispatchEvent(new Event("online"));
    h.ok((await view.ready()).instanceId);
  }, [kit(19), `${await serveWasm(context)}flaky.wasm`]);
});

withReact("useBroker waits longer after each failed download, and stops on unmount", async (h, pb, { mount, useBroker }) => {
  const timers = h.stopTimers({ now: 0 });
  const seconds = [];
  const view = mount(h, () => useBroker(async () => {
    seconds.push(Date.now() / 1_000);
    throw new pb.BrokerError("LoadFailed", "Offline.", { details: { reason: "offline" } });
  }));
  await timers.advance(100_000);
  view.unmount();
  dispatchEvent(new Event("online"));
  await timers.advance(100_000);
  h.equal(seconds, [0, 1, 3, 7, 15, 31, 61, 91]);
});

withReact("useBroker starts its back-off again when a download has made progress", async (h, pb, { mount, useBroker }) => {
  const timers = h.stopTimers({ now: 0 });
  const seconds = [];
  const view = mount(h, () => useBroker(async () => {
    const madeProgress = seconds.push(Date.now() / 1_000) === 4;
    throw new pb.BrokerError("LoadFailed", "Cut.", { details: { reason: "interrupted", madeProgress } });
  }));
  await timers.advance(15_000);
  view.unmount();
  h.equal(seconds, [0, 1, 3, 7, 8, 10, 14]);
});

withReact("a hidden Activity closes its broker, and works again when shown", async (h, _, r) => {
  const other = await h.openShop();
  const view = r.mount(h, () => {
    const broker = r.useBroker(() => h.open({}, other.name));
    return r.useActivation(broker, "kitchen", () => {}) && broker;
  }, { mode: "visible" });
  const first = await view.ready();
  view.render({ mode: "hidden" });
  await h.next(first, "close");
  await h.order(other);
  view.render({ mode: "visible" });
  h.ok(view.value !== first, "the closed broker is not handed out again");
  await h.until(async () => await other.count("kitchen") === 0, "the order being handled");
}, [19]);

withReact("useQueue follows commits, and compares an inline filter by value", async (h, _, { mount, useQueue }) => {
  const broker = await h.openShop();
  const [one, two] = [await h.dialog(broker), await h.dialog(broker)];
  await broker.send([one, two], "Order", 1n);
  const [first, second] = await broker.select("kitchen").toArray();
  const view = mount(h, ({ of }) => useQueue(broker, "kitchen", { status: [1], conversation: of }), { of: first });
  const rows = await view.ready();
  view.render({ of: first.conversationHandle });
  h.ok(view.value === rows, "an equal filter keeps the array");
  await one.send("Order", 2n);
  await h.until(() => view.value.length === 2, "the new row");
  view.render({ of: second });
  h.equal(view.value, undefined, "the previous filter's rows are never shown for the new one");
  h.equal(await view.ready(), [second]);
});

withReact("useWatch follows its broker and deps, and ignores an outdated read", async (h, _, { mount, useWatch }) => {
  const [broker, empty] = [await h.openShop(), await h.openShop()];
  await h.order(broker, 2);
  const slow = Promise.withResolvers();
  const view = mount(h, ({ broker, queue }) => useWatch(broker, (views) => (queue ? views.count(queue) : slow.promise), [queue]));
  view.render({ broker });
  view.render({ broker, queue: "kitchen" });
  await view.shows(2);
  slow.resolve("outdated");
  await broker.stats();
  h.equal(view.value, 2);
  view.render({ broker: empty, queue: "kitchen" });
  await view.shows(0);
});

withReact("useWatch warns of a query that lacks toArray", async (h, _, { mount, useWatch }) => {
  const broker = await h.openShop();
  const warnings = [];
  h.patch(console, "warn", () => (text) => warnings.push(text));
  await mount(h, () => useWatch(broker, (views) => views.pending("kitchen"))).ready();
  h.match(warnings.join(), /views\.pending\("kitchen"\)\.toArray\(\)/);
}, ["19"]);

withReact("useWatch shows the progress of a pending message", async (h, _, { mount, useWatch }) => {
  const { broker, tx } = await (await import("/fixtures/running.mjs")).running();
  const view = mount(h, () => useWatch(broker, async (views) => (await views.pending("q").first()).progress?.loaded ?? "none"));
  await view.shows("none");
  tx.progress({ loaded: 7, total: 9 });
  await view.shows(7);
  h.equal(view.value, 7);
}, ["19"]);

withReact("useActivation calls the latest handler, and restarts only for other options", async (h, _, r) => {
  for (const shape of [(handle) => handle, (handle) => ({ Order: handle })]) {
    const broker = await h.openShop();
    const seen = [];
    const view = r.mount(h, ({ label, top }) => (
      r.useActivation(broker, "kitchen", shape(() => seen.push(label)), { top, recoverability: { delayedRetries: 0 } })
    ));
    const activation = await view.ready();
    for (const label of ["first", "second"]) {
      view.render({ label });
      await h.order(broker);
      await activation.idle();
    }
    h.equal([seen, view.value === activation], [["first", "second"], true]);
    view.render({ label: "restarted", top: 5 });
    await h.within(10_000, activation.done, "stopping");
    await h.order(broker, 1);
    await (await view.ready()).idle();
    h.equal(seen, ["first", "second", "restarted"]);
  }
});

withReact("useActivation gives an inline `replay` one message at a time, with the latest options", async (h, _, r) => {
  const { replay } = await import("pocket-broker/http");
  const broker = await h.open({ definitions: { queues: { outbox: {} } } });
  const seen = [];
  const view = r.mount(h, ({ label }) => r.useActivation(broker, "outbox", replay({
    async fetch() {
      seen.push(`${label}: ${await broker.count("outbox")} left`);
      return new Response(null, { status: 204 });
    },
  }), { top: 2 }), { label: "first" });
  const activation = await view.ready();
  view.render({ label: "second" });
  await broker.enqueueMany("outbox", Array(2).fill({ url: location.origin, method: "POST", headers: {} }));
  await activation.idle();
  h.equal(seen, ["second: 2 left", "second: 1 left"]);
});

withReact("a missing message type is on hold until its handler is added", async (h, _, r) => {
  const broker = await h.openShop();
  await h.order(broker);
  const view = r.mount(h, (handlers) => r.useActivation(broker, "kitchen", { ...handlers }), { Note() {} });
  await (await view.ready()).idle();
  h.equal([(await broker.stats()).failed, view.error], [1, undefined]);
  const seen = [];
  view.render({ Note() {}, Order: ({ body }) => seen.push(body) });
  await broker.returnToSource();
  await (await view.ready()).idle();
  h.equal(seen, [{ n: 0 }]);
});

withReact("a running batch keeps its queue's handler, and commits after the unmount", async (h, _, r) => {
  const broker = await h.openShop();
  await h.order(broker, 2);
  const gate = Promise.withResolvers();
  const seen = [];
  const view = r.mount(h, ({ queue }) => (
    r.useActivation(broker, queue, { Order() { seen.push(queue); return gate.promise; } }, { top: 2 })
  ), { queue: "kitchen" });
  const activation = await view.ready();
  await h.until(() => seen.length === 1, "the first message");
  view.render({ queue: "counter" });
  view.unmount();
  gate.resolve();
  await h.within(10_000, activation.done, "stopping");
  h.equal([seen, await broker.count("kitchen")], [["kitchen", "kitchen"], 0]);
});

withReact("unmounting leaves no listener and no reader", async (h, pb, r) => {
  const broker = await h.openShop();
  pb.watch(broker, async () => {}); // adds the listeners that all watches of a broker share
  const listeners = new Set();
  for (const target of [broker, document]) {
    for (const [method, change] of [["addEventListener", "add"], ["removeEventListener", "delete"]]) {
      h.patch(target, method, (original) => (type, listener, options) => {
        if (["changed", "close", "visibilitychange"].includes(type)) listeners[change](listener);
        original.call(target, type, listener, options);
      });
    }
  }
  const view = r.mount(h, () => [r.useActivation(broker, "kitchen", () => {}), r.useQueue(broker, "kitchen"), r.useBrokerStats(broker)]);
  await h.until(() => view.value.every(Boolean), "all three values");
  h.ok(listeners.size > 0);
  view.unmount();
  await h.within(10_000, view.value[0].done, "stopping");
  await h.order(broker);
  h.equal([listeners.size, (await broker.receive("kitchen", { top: Infinity })).length], [0, 1]);
});

withReact("failures reach the error boundary", async (h, pb, r) => {
  const broker = await h.openShop();
  const failure = new Error("on purpose");
  const caught = (view) => h.until(() => view.error, "the boundary's error");
  for (const [expected, useHook] of [
    [failure, () => r.useBroker(() => Promise.reject(failure))],
    [failure, () => r.useBroker(() => { throw failure; })],
    [failure, () => r.useWatch(broker, () => Promise.reject(failure))],
    ["QueueNotFound", () => r.useQueue(broker, "missing on purpose")],
    ["QueueNotFound", () => r.useActivation(broker, "missing on purpose", () => {})],
    ["InvalidArgument", () => r.useActivation(broker, "kitchen", { "wrong on purpose": 1 })],
  ]) {
    const error = await caught(r.mount(h, useHook));
    h.ok((error.code ?? error) === expected, `${useHook}: ${error}`);
  }

  const later = r.mount(h, () => r.useWatch(broker, async (views) => (await views.count("kitchen") ? Promise.reject(failure) : "fine")));
  await later.shows("fine");
  await h.order(broker);
  h.ok(await caught(later) === failure);

  const owner = r.mount(h, () => r.useBroker(() => pb.openBroker(h.name("deleted on purpose"))));
  await pb.deleteBroker((await owner.ready()).name);
  await h.rejects(Promise.reject(await caught(owner)), { code: "Closed", details: { reason: "deleted" } });
});

withReact("closing a broker is no failure", async (h, _, r) => {
  const [broker, next] = [await h.openShop(), await h.openShop()];
  const useHooks = () => [
    r.useQueue(broker, "kitchen"), r.useActivation(broker, "kitchen", () => {})?.queue, r.useQueue(next, "kitchen")?.length,
  ];
  const before = r.mount(h, useHooks);
  await before.shows([[], "kitchen", 0]);
  await broker.close();
  const after = r.mount(h, useHooks);
  await h.order(next);
  await before.shows([[], "kitchen", 1]);
  await after.shows([undefined, undefined, 1]);
});

withPages("one tab shows what another one sends and handles", 2, async ([watching, working]) => {
  const name = await watching.step(async (h, _, kit) => {
    const r = await import(kit);
    const broker = await h.openShop();
    h.state.view = r.mount(h, () => [r.useQueue(broker, "kitchen")?.length, r.useBrokerStats(broker)?.failed]);
    await h.state.view.shows([0, 0]);
    return broker.name;
  }, kit(19));
  await working.step(async (h, _, name) => { await h.order(h.state.broker = await h.open({}, name), 3); }, name);
  await watching.step((h) => h.state.view.shows([3, 0]));
  await working.step(async (h, pb, kit) => {
    const r = await import(kit);
    const Order = ({ body }) => { if (body.n === 1) throw new pb.UnrecoverableError("sold out"); };
    await (await r.mount(h, () => r.useActivation(h.state.broker, "kitchen", { Order })).ready()).idle();
  }, kit(19));
  await watching.step((h) => h.state.view.shows([2, 1]));
});

test("the entry is a client module, and renders in Node without opening a broker", async () => {
  assert.match(readFileSync(`${await packedPackage()}/dist/react.js`, "utf8"), /^"use client";/);
  // React's scheduler would keep the process alive.
  const input = await bundle('import { renderOnServer } from "./react.jsx"; console.log(renderOnServer()); process.exit();');
  const html = execFileSync(process.execPath, ["--input-type=module"], { input, encoding: "utf8" });
  assert.equal(html, "<p>undefined,undefined,undefined</p>\n");
});

withReact("server HTML hydrates without a mismatch, then shows the data", async (h, _, { hydrate, renderOnServer }) => {
  const broker = await h.openShop();
  await h.order(broker, 2);
  const element = Object.assign(document.createElement("div"), { innerHTML: renderOnServer() });
  const paragraph = element.firstChild;
  const root = hydrate(element, broker.name);
  h.afterwards(() => root.unmount());
  await h.until(() => element.textContent === "2,0,counter", "the data");
  h.ok(element.firstChild === paragraph, "the server's element is kept");
});
