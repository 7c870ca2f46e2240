import { safely } from "../util/errors.js";
import { CHANNEL } from "../util/staged.js";
import { outsideAngular } from "../util/zones.js";

/** The least milliseconds between two notifications. Opening a channel costs about as much as a write. */
const INTERVAL = 100;

let postedAt = 0;
let timer: ReturnType<typeof setTimeout> | undefined;

/** Tells the relays of all tabs and workers to read. It may come before the commit, because IndexedDB makes their reads wait for the writing transaction. */
export function notify(): void {
  // A sandbox may refuse timers and channels. Relays poll as well.
  if (Math.abs(Date.now() - postedAt) < INTERVAL)
    timer ??= safely(() => outsideAngular(() => setTimeout(post, INTERVAL)));
  else post();
}

/** The channel is closed at once: an open one would keep Node running, and a message on it would evict the page from the back/forward cache. */
function post(): void {
  postedAt = Date.now();
  safely((): void => {
    clearTimeout(timer);
    timer = undefined;
    const channel = new BroadcastChannel(CHANNEL);
    channel.postMessage(0);
    channel.close();
  });
}
