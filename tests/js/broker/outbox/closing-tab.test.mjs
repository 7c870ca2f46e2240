/** Firefox ends the script of a closing tab at any point, and then commits the writes that it has made so far. */
import { browserName, launchWith, newPage, withPages } from "../../fixtures/harness.mjs";
import { withStaging } from "../../fixtures/staging-tests.mjs";

// It does so only if the tab is the last of its process, as in a fresh browser.
if (browserName === "firefox") launchWith({});

withPages(
  "a tab that closes between two writes of a relay's commit loses no message",
  1,
  async ([staying]) => {
    const closing = await newPage();
    const names = await staying.step(
      withStaging(async (h, _, t) => {
        const [broker, app, channel] = [await t.openWith(), new t.App(), new BroadcastChannel("writing")];
        await app.stage([1, 2, 3]);
        h.afterwards(() => channel.close());
        // An open broker would relay the store too, and might be first.
        await broker.close();
        Object.assign(h.state, {
          name: broker.name,
          app,
          writing: new Promise((resolve) => {
            channel.onmessage = () => resolve();
          }),
        });
        return [broker.name, app.source];
      }),
    );
    await closing.step(
      withStaging(async (h, _, t, [name, source]) => {
        const broker = await t.openWith(undefined, {}, name);
        h.patch(
          IDBObjectStore.prototype,
          "put",
          (original) =>
            function (...given) {
              if (this.name !== "messages") return original.apply(this, given);
              new BroadcastChannel("writing").postMessage(0);
              // The checkpoint is written. Firefox ends this loop when the tab closes.
              for (;;);
            },
        );
        h.state.start = Object.assign(new BroadcastChannel("start"), { onmessage: () => broker.relay(source) });
      }),
      names,
    );
    await staying.step((h) => {
      new BroadcastChannel("start").postMessage(0);
      return h.state.writing;
    });
    await closing.close();
    await staying.run(
      withStaging(async (h, _, t) => {
        const broker = await t.openWith(undefined, {}, h.state.name);
        await t.relayOnce(broker, h.state.app.source);
        h.equal([await t.bodiesIn(broker), await h.state.app.keys()], [[1, 2, 3], []]);
      }),
    );
  },
  { only: "firefox" },
);
