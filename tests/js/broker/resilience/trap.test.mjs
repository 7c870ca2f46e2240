/** A real WebAssembly trap, as a panic or an exhausted memory causes it, at many points of a transaction. */
import { inFreshPage } from "../../fixtures/harness.mjs";

// Reports: wasm-bindgen/wasm-bindgen#2412, wasm-bindgen/wasm-bindgen#600
inFreshPage("a trap commits nothing by halves, settles every call and frees its locks", async (h) => {
  // (module (func (export "t") unreachable))
  const { t: trap } = new WebAssembly.Instance(new WebAssembly.Module(new Uint8Array(
    [0, 97, 115, 109, 1, 0, 0, 0, 1, 4, 1, 96, 0, 0, 3, 2, 1, 0, 7, 5, 1, 1, 116, 0, 0, 10, 5, 1, 3, 0, 0, 11]))).exports;
  const wasm = await WebAssembly.compileStreaming(fetch("/pkg/wasm/pocket_broker_bg.wasm"));
  const survivor = await h.openShop({ queues: { idle: {} } }, { wasm });
  let left;
  h.patch(WebAssembly, "instantiate", (original) => (module, imports) => {
    for (const functions of Object.values(imports)) {
      for (const [name, call] of Object.entries(functions).filter(([name]) => /^__wbg_(put|delete|commit|request|createObjectStore)_/.test(name))) {
        functions[name] = (...args) => (left-- === 0 ? trap() : call(...args));
      }
    }
    return original(module, imports);
  });
  const anotherInstance = () => import(`/pkg/dist/shared.js?${h.name()}`);
  const outcome = (promise) => h.within(20_000, promise.then(() => "done", (error) => error.code));

  let point = 0;
  for (; ; point += 1) {
    left = Infinity;
    await survivor.enqueue("kitchen", point);
    const { openBroker } = await anotherInstance();
    const broker = await openBroker(survivor.name, { wasm });
    const [errors, closes] = [h.collect(broker, "critical-error"), h.collect(broker, "close")];
    const activation = broker.activate("idle", () => {});
    const done = activation.done.catch(() => {});
    await activation.idle();
    const waiting = outcome(broker.receive("idle", { timeout: Infinity }));
    left = point;
    const moved = await outcome(broker.transaction(async (tx) => tx.enqueue("counter", (await tx.receive("kitchen"))[0].body)));
    left = Infinity;
    if (moved === "done") {
      await broker.close();
      break;
    }
    h.equal([moved, await waiting, await outcome(broker.queues()), await outcome(openBroker(survivor.name))], Array(4).fill("Terminated"));
    await outcome(done);
    h.equal([errors.map(({ error }) => error.code), closes.length], [["Terminated"], 1]);
    await broker.close();
    h.equal(h.bodies(await survivor.receive("kitchen", { top: Infinity, timeout: 20_000 })), [point], `the message after a trap at call ${point}`);
    h.equal([await survivor.select("counter").toArray(), await survivor.conversations().toArray()], [[], []], `leftovers of call ${point}`);
  }
  h.ok(point > 5, `only ${point} calls were intercepted`);

  const name = h.name();
  h.forget(name);
  left = 3;
  h.equal(await outcome((await anotherInstance()).openBroker(name, { wasm })), "Terminated");
  h.equal((await (await h.open({}, name)).queues()).length, 1, "no half-made schema is left");
});

inFreshPage("the error of a panic has its message and location", async (h) => {
  let isArmed = false;
  // With an array of this length, the Rust side asks for a vector that is larger than its address space.
  h.patch(WebAssembly, "instantiate", (original) => (module, imports) => {
    for (const functions of Object.values(imports)) {
      for (const [name, call] of Object.entries(functions).filter(([name]) => name.startsWith("__wbg_length_"))) {
        functions[name] = (list) => (isArmed ? 2 ** 31 : call(list));
      }
    }
    return original(module, imports);
  });
  const { openBroker } = await import(`/pkg/dist/shared.js?${h.name()}`);
  const broker = await openBroker(h.name(), { wasm: "/pkg/wasm/pocket_broker_bg.wasm", storage: "memory", definitions: { queues: { work: {} } } });
  await broker.enqueue("work", 1);
  const errors = h.collect(broker, "critical-error");
  isArmed = true;
  const { code, message } = await broker.receive("work").catch((error) => error);
  h.equal([code, errors.map(({ error }) => error.message)], ["Terminated", [message]]);
  h.ok(/\(Rust panicked at \S+\.rs:\d+:\d+: capacity overflow\)/.test(message), message);
});
