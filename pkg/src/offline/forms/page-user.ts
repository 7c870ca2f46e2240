// Tells the service worker whose page the user is working in. It needs no network, so a link that drops after a sign-in can't leave the last user there.
import { taggedUser } from "../../shared/request/credentials.js";

const CACHE = "pocket-broker:user";
const KEY = "/pocket-broker-user";

/**
 * In a page, resolves with the content of `<meta name="pocket-broker-user">`, or "" if there is no such tag.
 * In a worker, it resolves with that of the page which was used last, among those that have called this function.
 * Those pages leave the id in the cache `pocket-broker:user`. So if your worker calls this function, call it in every page too.
 */
export async function pageUser(): Promise<string> {
  if (!globalThis.document) return (await globalThis.caches?.match(KEY, { cacheName: CACHE }))?.text() ?? "";
  // A tab of the last user may still be open.
  for (const type of ["focus", "pageshow", "pointerdown", "submit"]) addEventListener(type, storeUser, true);
  return storeUser();
}

async function storeUser(): Promise<string> {
  const user = taggedUser() ?? "";
  await globalThis.caches
    ?.open(CACHE)
    // On a full disk, no user is better than the last one.
    .then((cache) => cache.put(KEY, new Response(user)).catch(() => cache.delete(KEY)))
    .catch(() => {});
  return user;
}
