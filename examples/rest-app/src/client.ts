import { createAsyncStoragePersister } from "@tanstack/query-async-storage-persister";
import { QueryClient } from "@tanstack/react-query";
import type { PersistQueryClientProviderProps } from "@tanstack/react-query-persist-client";
import { rest } from "./api";

export const client = new QueryClient({
  defaultOptions: {
    mutations: { networkMode: "always" },
    // While a create waits for its answer, a fresh list could show the record twice.
    queries: { gcTime: Infinity, enabled: ({ state }) => state.data === undefined || !rest.isWaiting() },
  },
});

export const persistOptions: PersistQueryClientProviderProps["persistOptions"] = {
  persister: createAsyncStoragePersister({ storage: localStorage, throttleTime: 0 }),
  buster: String(rest.owner), // deletes another user's copy
  maxAge: Infinity,
  // By default, a failed refetch deletes the copy.
  dehydrateOptions: { shouldDehydrateQuery: ({ state }) => state.data !== undefined },
};

rest.subscribe(async (saved) => {
  // A read that began before a write would bring the old values back.
  await client.cancelQueries({ predicate: ({ state }) => saved !== undefined || state.data !== undefined });
  await client.invalidateQueries();
});
