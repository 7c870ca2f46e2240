/** The code of docs/recipes/saga-timeout.md, with its handler started only after the deadline. */
import { inPage, scripts } from "../fixtures/harness.mjs";
import { blocks, read } from "../support/code-blocks.mjs";

const [open, start, finish] = blocks(read("docs/recipes/saga-timeout.md")).map(({ code }) => code);
scripts.set("/saga.js", `${open}${start}export const activate = () => ${finish}export { broker, clock, bookTrip };`);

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
