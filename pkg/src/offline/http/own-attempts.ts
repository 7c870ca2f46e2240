// An attempt may pass an offline fetch on its way out: as the page's global `fetch`, or in a service worker. That must not store it again.
// A mark in its headers or URL would reach the server or the application's code, so the sender announces it on the side.
import { safely } from "../../shared/errors.js";
import { KEY_HEADER } from "./key.js";
import type { RequestSettings } from "./settings.js";
import { type Call, targetOf, withoutHash } from "./target.js";
import { OWN_ATTEMPT } from "../../shared/symbols.js";

/** So many bytes of a body tell it from others of its size. */
const HASHED = 65_536;

interface Running {
  /** The call stack is inside an attempt. */
  isCalling: boolean;
  /** Those that the option `fetch` has. It may build a new Request from one, after an `await`. */
  readonly calls: Set<Call>;
}

function running(): Running {
  const scope = globalThis as { [OWN_ATTEMPT]?: Running };
  scope[OWN_ATTEMPT] ??= { isCalling: false, calls: new Set() };
  return scope[OWN_ATTEMPT];
}

export const isServiceWorker = (): boolean => "ServiceWorkerGlobalScope" in globalThis;

/** Whether a service worker may send a request in our place. Some workers can't ask. */
export function mayBeIntercepted(): boolean {
  if (isServiceWorker()) return false;
  const container = safely(() => navigator.serviceWorker);
  return container ? container.controller !== null : globalThis.document === undefined && globalThis.isSecureContext;
}

/** Calls the sender's `fetch` so that an offline fetch of this page recognises the request. */
export async function fetchAsOwn(call: Call, { fetch: send, isFetchGiven }: RequestSettings): Promise<Response> {
  const state = running();
  if (isFetchGiven) state.calls.add(call);
  const start = async (): Promise<Response> => send(call.input, { ...call.init, [OWN_ATTEMPT]: true } as RequestInit);
  state.isCalling = true;
  const response = start();
  state.isCalling = false;
  return response.finally(() => state.calls.delete(call));
}

/** Runs `work` under a Web Lock, by which an offline fetch in the service worker recognises the request. */
export async function announced<T>(call: Call, work: () => Promise<T>): Promise<T> {
  let result: Promise<T> | undefined;
  const once = (): Promise<T> => (result ??= work());
  if (!mayBeIntercepted()) return once();
  // If there is no lock to be had, the request goes without it.
  return nameOf(call)
    .then((name) => navigator.locks.request(name, { mode: "shared" }, once))
    .catch(once);
}

export const isMarked = (init: RequestInit | undefined): boolean => running().isCalling || OWN_ATTEMPT in Object(init);

/** Whether a request without a mark may still be an attempt. `isGlobal`: it may have come through the global `fetch`. */
export const mayBeAnnounced = (isGlobal: boolean): boolean =>
  isServiceWorker() || (isGlobal && running().calls.size > 0);

export async function isAnnounced(request: Request, isGlobal: boolean): Promise<boolean> {
  const call = { input: request, init: { headers: request.headers } };
  const prefix = prefixOf(call);
  const own = isGlobal ? [...running().calls].filter((other) => prefixOf(other) === prefix) : [];
  const { held = [] } = isServiceWorker() ? await navigator.locks.query() : {};
  const names = [...held.map(({ name }) => name), ...(await Promise.all(own.map(nameOf)))];
  return names.some((name) => name?.startsWith(prefix)) && names.includes(await nameOf(call));
}

const keyOf = ({ init }: Call): string | null => new Headers(init.headers).get(KEY_HEADER);

function prefixOf(call: Call): string {
  const { method, url } = targetOf(call);
  return `pocket-broker-attempt:${keyOf(call) ?? `${method} ${withoutHash(url)}`} `;
}

/** A request is known by its idempotency key, or else by its method, URL and body. */
async function nameOf(call: Call): Promise<string> {
  if (keyOf(call) !== null) return prefixOf(call);
  const { input, init } = call;
  // A stream can be read only once.
  if (init.body instanceof ReadableStream) return prefixOf(call);
  const body = await (typeof input === "string" ? new Response(init.body) : input.clone()).blob();
  const bytes = new Uint8Array(await body.slice(0, HASHED).arrayBuffer());
  return prefixOf(call) + bytes.reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), body.size);
}
