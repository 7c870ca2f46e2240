// Tells brokers of staged records and of new sources. `src/outbox/browser/wakes.rs` is the other end.
import { broadcast } from "../../shared/broadcast.js";
import { safely } from "../../shared/errors.js";
import { openDatabase } from "../../shared/opening.js";
import { CHANNEL, OUTBOX_STORE, outboxDatabase, type StagedValue, stagingObservers } from "../util/staged.js";
import { outsideAngular } from "../../shared/zones.js";

/** The least milliseconds between two notifications. Opening a channel costs about as much as a write. */
const INTERVAL = 100;

let postedAt = 0;
let timer: ReturnType<typeof setTimeout> | undefined;

/** Keeps a record from overtaking the calls that this context has made before it. `broker`: it is for the store of `openOutbox`. */
export function takePlace({ pocketBroker }: StagedValue, broker?: string): void {
  for (const observe of stagingObservers()) safely(() => observe(pocketBroker.messageId, broker, pocketBroker));
}

/** Makes the store of `openOutbox` a source of its broker. A broker that is created later looks for the store itself. */
export async function register(broker: string): Promise<void> {
  const source = JSON.stringify([outboxDatabase(broker), OUTBOX_STORE]);
  // `released` makes older builds pass the message to no listener.
  safely(() => broadcast(`pocket-broker:${broker}`, { source, released: true }));
  const database = await openDatabase(broker, ({ transaction }): void => transaction?.abort());
  try {
    // It throws unless this is a broker's database.
    const meta = database.transaction(["meta", "turns"], "readwrite").objectStore("meta");
    // An empty checkpoint, as `src/model/relay.rs` defines it. The request fails if there is one.
    meta.add([1, 0, new Uint8Array(), []], ["relay", source]).onerror = (event): void => event.preventDefault();
    await new Promise((resolve) => Object.assign(meta.transaction, { oncomplete: resolve, onabort: resolve }).commit());
  } finally {
    database.close();
  }
}

/** Tells the relays of all tabs and workers to read. It may come before the commit, because IndexedDB makes their reads wait for the writing transaction. */
export function notify(): void {
  // A sandbox may refuse timers and channels. Relays poll as well.
  if (Math.abs(Date.now() - postedAt) < INTERVAL)
    timer ??= safely(() => outsideAngular(() => setTimeout(post, INTERVAL)));
  else post();
}

function post(): void {
  postedAt = Date.now();
  safely(() => clearTimeout(timer));
  timer = undefined;
  safely(() => broadcast(CHANNEL, 0));
}
