import { openBroker, type PendingMessage, RetryLater, watch } from "pocket-broker";
import { replay } from "pocket-broker/http";
import { stage, stageCancel, toStoredRequest } from "pocket-broker/outbox";
import type { Entry, UserDatabase } from "./database";
import { csrfToken, isSignedIn, markExpired } from "./session";
export type { PendingMessage };

/** Stores a record and its request in one transaction. ":parent" in the URL stands for the parent's server id. */
export async function save(db: UserDatabase, entry: Entry, request: Request): Promise<void> {
  const stored = await toStoredRequest(request);
  const after = [entry.parent, entry.previous].filter((key) => key !== undefined);
  await db.transaction("rw", db.entries, db.outbox, async () => {
    await stage(db.outbox, "changes", stored, { key: entry.key, after });
    await db.entries.add(entry);
  });
}

export async function startSync(db: UserDatabase, show: (pending?: PendingMessage[]) => void) {
  const broker = await openBroker(`changes of ${db.user}`, { definitions: { queues: { changes: {} } } });
  broker.relay({ database: db.name, store: "outbox" });
  const send = replay({
    progress: true,
    headers() {
      if (!isSignedIn(db.user)) throw new RetryLater(undefined, "Signed out.");
      return { Accept: "application/json", "X-CSRFToken": csrfToken(), "Expected-User": db.user };
    },
    async request(request, { key }) {
      const entry = await db.entries.get(String(key));
      if (!entry) return "done"; // It was discarded as this attempt began.
      const parent = entry.parent ? await db.entries.get(entry.parent) : undefined;
      return parent && new Request(request.url.replace(":parent", String(parent.serverId)), request);
    },
    async onResponse(response, { key }) {
      if (response.status === 201) await db.entries.update(String(key), { serverId: (await response.json()).id });
      if (response.status !== 403) return;
      markExpired(db.user);
      return "retry"; // By default, a 403 fails after an hour.
    },
  });
  broker.activate("changes", send, { maxReaders: 4 });
  watch(broker, (views) => views.pending("changes").toArray()).subscribe((pending) => {
    // The record after a discarded one is put on hold. It only waited for its turn, so it can go.
    const held = pending?.filter(({ reason }) => reason?.kind === "dependencyCancelled") ?? [];
    for (const { key } of held) broker.retryNow("changes", { key: String(key) }).catch(console.error);
    show(pending?.filter((message) => !held.includes(message)));
  });
  return {
    resume: () => broker.retryNow("changes", { state: "retrying" }),
    retry: (key: string) => broker.retryNow("changes", { key }),
    async discard(keys: string[]) {
      const refused = await broker.pending("changes", { key: keys[0], state: "failed" }).first();
      if (!refused) throw new Error("It was not discarded, because another tab has retried it.");
      await db.transaction("rw", db.entries, db.outbox, async () => {
        for (const key of keys) await stageCancel(db.outbox, "changes", { key });
        await db.entries.bulkDelete(keys);
      });
    },
  };
}
