// Finds brokers among the origin's databases without creating, upgrading or reading any of them.
import { BrokerError, openBroker, type Broker } from "../broker/index.js";
import { openExisting as openIfThere } from "../shared/opening.js";
import { within } from "../shared/waiting.js";

/** Object stores that every version of the schema has (src/store/schema.rs). */
const STORES = ["meta", "definitions", "queues", "conversations", "members", "messages", "bodies", "turns", "due", "delayed", "archive", "seen"];
/** Opening waits behind another tab's blocked upgrade or deletion, possibly forever. */
const OPEN_TIMEOUT = 5_000;

type Kind = "broker" | "foreign" | "missing" | "unavailable";

async function databaseNames(): Promise<string[]> {
  try {
    return (await indexedDB.databases()).flatMap(({ name }) => name ?? []).sort();
  } catch (cause) {
    throw new BrokerError("StorageUnavailable", "The IndexedDB databases of this origin can't be listed. Allow this site to store data.", { cause });
  }
}

function kindOf(name: string): Promise<Kind> {
  const kind = openIfThere(name).then((database): Kind => {
    if (database === undefined) return "missing";
    const isBroker = STORES.every((store) => database.objectStoreNames.contains(store));
    database.close();
    return isBroker ? "broker" : "foreign";
  });
  return within(OPEN_TIMEOUT, kind).catch(() => "unavailable");
}

export async function brokerDatabases(): Promise<string[]> {
  const names = await databaseNames();
  const kinds = await Promise.all(names.map(kindOf));
  return names.filter((_, index) => kinds[index] === "broker");
}

export async function openExisting(name: string, signal: AbortSignal): Promise<Broker> {
  const init = { details: { name } };
  switch ((await databaseNames()).includes(name) ? await kindOf(name) : "missing") {
    case "broker":
      return openBroker(name, { signal });
    case "missing":
      throw new BrokerError("InvalidArgument", `This origin has no database named “${name}”. Check the spelling, or start the application first.`, init);
    case "foreign":
      throw new BrokerError("InvalidArgument", `The database “${name}” is not a broker. Use the name that was passed to openBroker.`, init);
    case "unavailable":
      throw new BrokerError("StorageUnavailable", `The database “${name}” did not open. Close other tabs that use it and try again.`, init);
  }
}
