import { createAsyncStoragePersister } from "@tanstack/query-async-storage-persister";
import { onlineManager, QueryClient } from "@tanstack/react-query";
import type { PersistQueryClientProviderProps } from "@tanstack/react-query-persist-client";
import { rest } from "./api";

export const client = new QueryClient({
  defaultOptions: { mutations: { networkMode: "always" }, queries: { gcTime: Infinity } },
});

export const persistOptions: PersistQueryClientProviderProps["persistOptions"] = {
  persister: createAsyncStoragePersister({ storage: localStorage, throttleTime: 0 }),
  buster: String(rest.owner), // deletes another user's copy
  maxAge: Infinity,
  // By default, a failed refetch deletes the copy.
  dehydrateOptions: { shouldDehydrateQuery: ({ state }) => state.data !== undefined },
};

// Reads pause while a write is on its way, because they could miss it, or show a new record twice.
const updateOnline = (): void => onlineManager.setOnline(navigator.onLine && !rest.isSending());
onlineManager.setEventListener(() => void updateOnline());
for (const type of ["online", "offline"]) addEventListener(type, updateOnline);

rest.subscribe(async () => {
  updateOnline();
  // A read that began before a write would bring the old values back.
  // A first `fetchQuery`, as in a router's loader, goes on, because cancelling it would make it reject.
  await client.cancelQueries({ predicate: (query) => query.isActive() || query.state.data !== undefined });
  await client.invalidateQueries();
});
