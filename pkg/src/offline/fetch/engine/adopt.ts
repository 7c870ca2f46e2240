// Gives a record to each request that the application has enqueued on the broker itself, as an import does.
// Without one, a page that starts would not load the engine for it, `flush` would not count it, and a direct attempt could overtake it.
import { safely } from "../../../shared/errors.js";
import { recordWith } from "../database.js";
import type { Row } from "../host.js";
import { laneOf, listable, type RequestRecord } from "../record.js";
import type { RequestStore } from "../store.js";
import { failed } from "./reconcile.js";

/** The queue takes any body. */
export const isRequest = ({ body }: Row): boolean => typeof body?.url === "string";

/** Each row must still have been pending after the last hand-over was confirmed, or it may be of a cancelled request. */
export async function adopt(store: RequestStore, rows: Row[]): Promise<void> {
  if (rows.length === 0) return;
  await store.write("strict", [], (stores) =>
    Promise.all(
      rows.map(async (row): Promise<void> => {
        if ((await recordWith(stores, row.messageId)) === undefined) stores.requests.add(recordOf(row));
      }),
    ),
  );
}

function recordOf(row: Row): Omit<RequestRecord, "order"> {
  const { messageId: id, key, body: request, mayBeApplied } = row;
  return {
    id,
    key,
    lane: laneOf(key),
    // A request that was made by hand may have any body.
    ...(safely(() => listable(request)) ?? { request, isLarge: false }),
    mayBeApplied,
    lastError: null,
    ...(row.state === "failed" && failed(row)),
  };
}
