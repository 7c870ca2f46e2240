// What must hold when `fetch` or `flush` settles.
import { resultOf } from "../../browser/storage.mjs";
import { describe, mayBeCancelled } from "../../ledger.mjs";
import { DATABASES } from "../app.mjs";
import { BRIEFLY, hasJumped, isDirect, isFinal, isOwed, wasFree } from "../ledger.mjs";
import { checkList } from "./unsent.mjs";

/** @import { App } from "../app.mjs" */
/** @import { Write } from "../ledger.mjs" */
/** @import { FetchWorld } from "../world.mjs" */

const FLUSH_TIMEOUT = 10_000;

/** @type {(world: FetchWorld, app: App, write: Write, response?: Response, error?: Error) => void} */
export const checkResult = (world, app, write, response, error) => {
  const { result, attempts, madeAt, settledAt, isUnstored } = write;
  const violate = (rule) =>
    world.violate(rule, `${describe(write)} is ${result} after ${Math.round(settledAt - madeAt)} ms`);
  if (isUnstored) return void (result === "queued" && violate("call: queued but not stored"));
  // If the clock jumps ahead and back, a request that was finished or cancelled meanwhile looks deleted within its lease.
  // The caller then waits for its attempt, and gets any answer or StorageLost.
  const seemsDeleted = hasJumped(world, madeAt) && (attempts.length > 1 || mayBeCancelled(write));
  const isForCaller = (attempt) =>
    isFinal(attempt) || (seemsDeleted && isDirect(attempt) && attempt.answer !== undefined);
  if (
    result === "answered" &&
    (response.bodyUsed || !attempts.some((one) => isForCaller(one) && one.answer.status === response.status))
  )
    violate("call: wrong answer");
  if (error?.code === "StorageLost" && !seemsDeleted) violate("call: lost");
  const waitsForAttempt = seemsDeleted && result !== "queued";
  if (settledAt > madeAt + world.settings.wait + BRIEFLY && wasFree(world, app.tab, madeAt) && !waitsForAttempt)
    violate("call: longer than wait");
  checkList(world, app);
};

/** @type {(world: FetchWorld, app: App, began: number, count: number) => Promise<void>} */
export const checkFlush = async (world, { tab }, began, count) => {
  const { changes, clock, storage, violate } = world;
  const earlier = changes.filter((write) => write.storedAt < began || (write.tab === tab && write.madeAt < began));
  const owed = earlier.filter(isOwed);
  if (count < owed.length) violate("flush: too few", `it gives ${count}, with ${owed.map(describe)}`);
  if (clock.now > began + FLUSH_TIMEOUT + BRIEFLY && wasFree(world, tab, began))
    violate("flush: slow", `it took ${Math.round(clock.now - began)} ms`);
  if (count > 0) return;
  for (const write of earlier) write.isFlushed = true;
  const database = await resultOf(storage.factory.open(DATABASES.entry));
  const transaction = database.transaction(["requests", "unrelayed"]);
  const [records, bodies] = await Promise.all(
    ["requests", "unrelayed"].map((name) => resultOf(transaction.objectStore(name).getAll())),
  );
  database.close();
  const left = earlier.filter(
    ({ url, body }) => records.some(({ request }) => request.url === url) || bodies.includes(body),
  );
  if (left.length > 0) violate("flush: still stored", `it gives 0, with ${left.map(describe)}`);
};
