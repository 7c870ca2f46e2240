/** How `UnrecoverableError` and `RetryLater` are made and recognised. */
import { allowErrors, inPage } from "../../fixtures/harness.mjs";

// A test passes a number as text on purpose, which is logged.
allowErrors("RetryLater uses its default wait");

inPage("RetryLater takes a text in place of a wait", async (h, { RetryLater }) => {
  const parts = ({ after, message, cause }) => [after, message, cause];
  h.equal(parts(new RetryLater("signed out")), [undefined, "signed out", undefined]);
  h.equal(parts(new RetryLater("signed out", { cause: 1 })), [undefined, "signed out", 1]);
  h.equal(parts(new RetryLater(5, "busy", { cause: 1 })), [5, "busy", 1]);
  h.equal(parts(new RetryLater()), [undefined, "The message was put off.", undefined]);
  h.equal(new RetryLater("120", "busy").message, "busy");
});

inPage(
  "in a handler and in `replay`, a subclass acts as its base class, also from another realm's copy of the package",
  async (h, pb) => {
    const { replay } = await import("pocket-broker/http");
    const frame = document.body.appendChild(
      Object.assign(document.createElement("iframe"), { src: "/fixtures/blank.html" }),
    );
    h.afterwards(() => frame.remove());
    await new Promise((resolve) => {
      frame.onload = resolve;
    });
    const copy = await frame.contentWindow.eval('import("/pkg/dist/index.js")');
    const at = Date.now() + 3_600_000;
    const makers = [pb, copy].flatMap((from) => [
      (base, ...given) =>
        new (class extends from[base] {
          name = "Own";
        })(...given),
      (base, ...given) =>
        new (class extends from[base] {
          #name = "Own";
          get name() {
            return this.#name;
          }
        })(...given),
    ]);
    makers.push((name, after) => Object.assign(new Error("by name"), { name, after }));
    for (const make of makers) {
      for (const handlerOf of [(throws) => throws, (request) => replay({ request })]) {
        const broker = await h.open({ storage: "memory", definitions: { queues: { jobs: {} } } });
        const failures = h.collect(broker, "message-failed");
        for (const error of [
          make("UnrecoverableError", "never"),
          make("RetryLater", new frame.contentWindow.Date(at)),
        ]) {
          await broker.enqueue("jobs", { url: `${location.origin}/api`, method: "POST", headers: [] });
          await broker.drain(
            "jobs",
            handlerOf(() => {
              throw error;
            }),
          );
        }
        h.equal(
          failures.map(({ next, attempts }) => [next, attempts]),
          [
            ["error-queue", 1],
            ["delayed", 0],
          ],
        );
        h.equal(failures[0].error.name, make("UnrecoverableError").name);
        h.ok(failures[1].retryAt >= at - 60_000);
      }
    }
  },
);

inPage("an error whose chain of prototypes has no end is an ordinary one", async (h) => {
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  const endless = new Proxy({}, { getPrototypeOf: () => endless });
  const failure = h.next(broker, "message-failed");
  await broker.enqueue("jobs");
  await broker.drain("jobs", () => {
    throw endless;
  });
  h.equal((await failure).next, "immediate");
});
