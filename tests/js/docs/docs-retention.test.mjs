/** The saga of docs/retention.md, in the cases that its own run leaves out. */
import { inPage, scripts } from "../fixtures/harness.mjs";
import { blocks, read } from "../support/code-blocks.mjs";
import { bundle } from "../support/example.mjs";

const [start, finish] = blocks(read("docs/retention.md")).map(({ code }) => code);
const saga = await bundle(`
  import { testClock } from "pocket-broker/testing";
  const clock = testClock();
  ${start.replace("{ definitions }", "{ definitions, clock }")}
  export const activate = () => ${finish}
  export { broker, clock, bookTrip };`);
// Beside the package's own modules, so that it finds the wasm as they do.
scripts.set("/pkg/dist/saga.js", saga).set("/pkg/dist/saga.js?refused", saga);

inPage("after its deadline, the saga is cancelled only if a confirmation is missing or too late", async (h) => {
  const { broker, clock, bookTrip, activate } = await import("/pkg/dist/saga.js");
  h.forget("travel");
  h.afterwards(() => broker.close());
  for (const [waits, cancels] of [
    [[0, 1_000], 0],
    [[0, 61_000], 2],
    [[61_000, 0], 2],
    [[0], 2],
    [[], 2],
  ]) {
    await bookTrip("Lisbon");
    const requests = [...(await broker.receive("suppliers")), ...(await broker.receive("suppliers"))];
    for (const [index, wait] of waits.entries()) {
      await clock.advance(wait);
      await broker.send(requests[index], "Booked");
    }
    await clock.advance(61_000);
    const saga = activate();
    await saga.idle();
    await saga.stop();
    h.equal([await broker.count("suppliers", { messageType: "Cancel" }), await broker.count("trips")], [cancels, 0]);
    await broker.drain("suppliers", { Cancel() {} });
    h.equal(await broker.conversations().toArray(), []);
  }
});

inPage("the saga cancels the flight if the hotels don't accept the contract, and logs nothing", async (h) => {
  const { broker, bookTrip, activate } = await import("/pkg/dist/saga.js?refused");
  h.forget("travel");
  h.afterwards(() => broker.close());
  const warnings = [];
  h.patch(console, "warn", () => (text) => warnings.push(text));
  await broker.alterService("Hotels", { dropContracts: ["Booking"] });
  await bookTrip("Lisbon");
  await activate().idle();
  const cancels = await broker.select("suppliers", { messageType: "Cancel" }).toArray();
  h.equal([cancels.map((row) => row.serviceName), await broker.count("trips"), warnings], [["Flights"], 0, []]);
});
