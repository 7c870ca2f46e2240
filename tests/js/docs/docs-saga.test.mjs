/** The saga of docs/retention.md, in the cases that its own run leaves out. */
import { inPage, scripts } from "../fixtures/harness.mjs";
import { blocks, read } from "../support/code-blocks.mjs";

const [open, start, finish] = blocks(read("docs/retention.md")).map(({ code }) => code);
const saga = `${open}${start}export const activate = () => ${finish}export { broker, clock, bookTrip };`;
scripts.set("/saga.js", saga).set("/saga.js?refused", saga);

inPage("after its deadline, the saga is cancelled only if a confirmation was stored too late", async (h) => {
  const { broker, clock, bookTrip, activate } = await import("/saga.js");
  h.forget("travel");
  h.afterwards(() => broker.close());
  for (const [hotelTakes, cancels] of [
    [1_000, 0],
    [61_000, 2],
  ]) {
    await bookTrip("Lisbon");
    for (const wait of [0, hotelTakes]) {
      await clock.advance(wait);
      const [request] = await broker.receive("suppliers");
      await broker.send(request, "Booked");
    }
    await clock.advance(61_000);
    const saga = activate();
    await saga.idle();
    await saga.stop();
    h.equal([await broker.count("suppliers", { messageType: "Cancel" }), await broker.count("trips")], [cancels, 0]);
    await broker.drain("suppliers", { Cancel() {} });
  }
});

inPage("the saga cancels the flight if the hotels don't accept the contract, and logs nothing", async (h) => {
  const { broker, bookTrip, activate } = await import("/saga.js?refused");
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
