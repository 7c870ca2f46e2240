// The seeds that have failed or that reach a rare case, by kind of run. Every run from seed 1 includes them, so `make test-all` does.
// Add each seed that fails. One more random choice in a run changes what its seeds do.

/** @type {Record<string, number[]>} */
export const PINNED = {
  // Rare cases: a dead tab's lease, an overtaken retry, a full disk with a clock jump, overlapping attempts, uploads of several tabs,
  // a cancel just before a pause is stored or after a send on a full disk, uploads that time out together after an outage,
  // an upload that was received on a full disk and gets its turn later, a cancel while a handler waits for a token,
  // a message that is staged for a full queue after a cancel and a clock that is set back, a cancel of a record behind staged ones,
  // a cancel on a full disk: by id of a running message, and by key with staged ones,
  // a clock that is set back during a cancel, staged messages that a cancel has no room to drop,
  // a message that is staged on a full disk after a cancel and a clock that is set back.
  broker: [
    37, 83, 94, 97, 110, 118, 131, 133, 172, 179, 1007, 1324, 2194, 2418, 2430, 2675, 2733, 3451, 3632, 3670, 4362,
    4740, 5324, 7382, 7943, 8671, 9652, 9850, 10727, 11185, 12995, 14501, 16028, 18822, 19285,
  ],
  // Rare cases: a tab that hangs before its mark, a clock that is set back during a lease, a cancel during a hand-over,
  // a "queued" that can't be stored, two senders without a lock, a call that can't read the store, a late 409 with `Retry-After`,
  // updates that only a broadcast carries or that the engine has overtaken, a cancel of an attempt that has lost its lease,
  // a `flush` whose hand-over ends after its `timeout`, an early attempt that loses or wins its race with a hand-over,
  // a write or a done answer whose commit times out behind a tab that hangs, a tab that hangs during a compaction,
  // a cancel of running requests while the engine can't load, an early failure that can't be stored, an unstored request in a tab
  // that freezes, a dead tab's attempt or call without Web Locks, a large body that can't be read behind a tab that hangs,
  // a cancel or a takeover of a direct attempt while the clock jumps ahead and back, a `flush` that commits a minute after its `timeout`,
  // a cancel of a request whose tab hangs at its answer, a large body that another tab cancels while it is being listed.
  fetch: [
    114, 163, 417, 431, 442, 455, 489, 497, 612, 785, 926, 959, 960, 1163, 1361, 1368, 1408, 1472, 1534, 1564, 1575,
    1587, 1630, 2021, 2089, 2127, 2348, 2355, 2453, 3061, 3586, 4213, 5892, 6537, 6950, 8460, 11153, 12510, 12559,
    16012, 18859,
  ],
  // Records of one key in two stores: behind a body that waits for room, or in a store whose relay has stopped.
  staging: [1253, 1393, 1397, 1545, 1581],
};
