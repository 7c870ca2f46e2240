/** The entry with the wasm embedded, and what `init` says about a file that is not the right one. */
import { inFreshPage } from "../../fixtures/harness.mjs";

inFreshPage("./inline fetches nothing, and shares its classes and its wasm with the main entry", async (h, pb) => {
  const urls = h.watchFetch();
  const inline = await import("/pkg/dist/inline.js");
  h.equal(Object.keys(inline), Object.keys(pb));
  h.equal(Object.keys(inline).filter((name) => inline[name] !== pb[name]), ["deleteBroker", "init", "openBroker"]);
  const name = h.name();
  const broker = await inline.openBroker(name);
  // Only brokers on one connection have to agree on durability.
  await h.rejects(pb.openBroker(name, { durability: "relaxed" }), { code: "InvalidArgument" });
  await broker.close();
  h.equal(urls, []);
});

inFreshPage("./inline works with ./http, ./testing and ./service-worker", async (h) => {
  const [inline, http, testing, worker] = await Promise.all(
    ["inline", "http", "testing", "service-worker"].map((entry) => import(`/pkg/dist/${entry}.js`)),
  );
  for (const misuse of [() => http.toStoredRequest(1), () => testing.testClock().advance(-1), () => worker.handleSync(1)]) {
    h.ok(await Promise.resolve().then(misuse).catch((error) => error) instanceof inline.BrokerError, String(misuse));
  }
  const clock = testing.testClock();
  const broker = await inline.openBroker(h.name(), { clock, definitions: { queues: { requests: {} } } });
  const answers = [new Response(null, { status: 503, headers: { "Retry-After": "60" } }), new Response()];
  broker.activate("requests", http.replay({ fetch: async () => answers.shift() }));
  await broker.enqueue("requests", await http.toStoredRequest(new Request("/orders")), { delay: 1_000 });
  await clock.advance(2_000);
  h.equal([answers.length, await broker.count("requests")], [1, 1], "RetryLater is recognized");
  await clock.advance(120_000);
  h.equal([answers.length, await broker.count("requests")], [0, 0]);
  await broker.close();
});

inFreshPage("./inline loads after the main entry failed to", async (h, pb) => {
  h.watchFetch(() => Promise.reject(new TypeError("the network is down")));
  await h.rejects(pb.init(), { code: "LoadFailed" });
  await (await import("/pkg/dist/inline.js")).deleteBroker(h.name());
  h.ok((await h.open()).instanceId);
});

inFreshPage("a truncated file, another module and a page labelled as wasm are each named, and init recovers", async (h, pb) => {
  const bytes = await (await fetch("/pkg/wasm/pocket_broker_bg.wasm")).arrayBuffer();
  const failure = async (body) => {
    const response = new Response(body, { headers: { "content-type": "application/wasm" } });
    return (await h.rejects(pb.init(response), { code: "LoadFailed" })).message;
  };
  h.match(await failure(bytes.slice(0, 1_000)), /damaged/);
  // The header by itself is a valid, empty module.
  h.match(await failure(bytes.slice(0, 8)), /another version/);
  // Another build differs in the hashes in the names of its exports, such as wasm_bindgen_HASH___convert__closures.
  const other = new Uint8Array(bytes.slice(0));
  other[new TextDecoder("latin1").decode(bytes).indexOf("___convert__closures") - 1] = "x".charCodeAt(0);
  h.match(await failure(other), /lacks the package's exports.*another version/);
  h.match(await failure("<!doctype html>"), /got an HTML page/);
  await pb.init(bytes);
  h.ok((await h.open()).instanceId);
});
