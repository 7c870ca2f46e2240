// A `fetch` that queues the writes of a JSON API whose server assigns ids and ETags.
// Each write gets a placeholder, which stands for the id and the ETag in its answer. Later writes can use it at once.
import { openDB } from "idb";
import type { OfflineFetchOptions, PendingMessage, StoredRequest } from "pocket-broker/fetch";
import { createOfflineFetch } from "pocket-broker/fetch";

export type Id = number | string;
/** `list` is the collection's path, `fields` is any JSON body, and `etag` is the record's version after the write. */
export type Write = { method: string; list: string; id: Id; fields?: object; etag: string };
export type UnsentWrite = Write & { row: PendingMessage<StoredRequest> };
type Head = { method: string; url: string; headers: HeadersInit };
type Answer = { placeholder: string; id: Id; etag: string };
interface Options extends Pick<OfflineFetchOptions, "headers"> {
  /** The lists whose writes may be queued, such as "/api/tasks" or "/api/tasks/:id/comments". */
  collections: string[];
  /** The signed-in user, from a place that all tabs share. Nothing is queued while there is none. */
  user(): Id | null | undefined;
}

/** Request headers that begin with "local-" are stored, but never sent. */
export const PLACEHOLDER_HEADER = "local-placeholder";
const PLACEHOLDERS = /pending-[\da-f-]{36}/g;
const JSON_PLACEHOLDERS = /(?<!\\)"(pending-[\da-f-]{36})"(\s*:)?/g; // a whole string, as a value or a key
const network = globalThis.fetch;

export function createRest({ collections, user, headers }: Options) {
  const owner = user();
  const name = `rest-${owner}`;
  const routes = collections.map((url) => new RegExp(`^${normalizeUrl(url).replace(/\/:\w+/g, "/[^/]+")}$`));
  const match = (request: Request): boolean => request.headers.has(PLACEHOLDER_HEADER);
  const origins = collections.map(normalizeUrl);
  const offline = createOfflineFetch(name, { match, headers, origins, fetch: send, queuedResponse });
  const database = openDB(`${name}-answers`, 1, { upgrade: (db) => db.createObjectStore("answers") });
  const answers = new Map<string, Answer>();
  const listeners = new Set<(saved?: Write) => void>();
  const tabs = new BroadcastChannel(name);
  let writes: UnsentWrite[] = [];
  let runningCalls = 0;
  let published = load().catch(console.error); // without storage, the app still works online
  offline.unsent.subscribe(() => publish());
  tabs.onmessage = ({ data }: MessageEvent<Write & Answer>) => publish(data);

  /** Reads the stored answers to these writes, or all. */
  async function load(placeholders: (string | null)[] = [null]): Promise<void> {
    const { store } = (await database).transaction("answers");
    const found: Answer[][] = await Promise.all(placeholders.map((key) => store.getAll(key)));
    for (const answer of found.flat()) answers.set(answer.placeholder, answer);
  }

  /** Updates `writes` and calls the listeners, in the order of the calls. */
  function publish(saved?: Write & Answer): Promise<void> {
    if (saved) answers.set(saved.placeholder, saved);
    const rows = offline.unsent.getSnapshot() ?? [];
    async function update(): Promise<void> {
      const texts = await Promise.all(rows.map(({ body }) => jsonText(body, body.body)));
      writes = rows.map((row, index) => ({ ...writeOf(row.body, texts[index]), row }));
      for (const listener of listeners) listener(saved);
    }
    published = published.then(update).catch(console.error);
    return published;
  }

  const serverId = (id: Id): Id => answers.get(String(id))?.id ?? id;
  const urlWithIds = (url: string): string => url.replace(PLACEHOLDERS, (id) => encodeURIComponent(serverId(id)));
  const jsonWithIds = (text: string): string =>
    text.replace(
      JSON_PLACEHOLDERS,
      (_, id, colon = "") => JSON.stringify(colon ? String(serverId(id)) : serverId(id)) + colon,
    );

  function writeOf({ method, url, headers }: Head, text: string): Write {
    const [placeholder, base] = [PLACEHOLDER_HEADER, "if-match"].map((key) => new Headers(headers).get(key) ?? "");
    const path = new URL(normalizeUrl(urlWithIds(url))).pathname;
    const write = { method, list: listOf(method, path), fields: parse(jsonWithIds(text)) };
    if (method === "POST") return { ...write, id: serverId(placeholder), etag: placeholder };
    // `etag` lists versions, newest first. If this write is never saved, `send` uses the next one.
    return { ...write, id: lastSegment(path), etag: base && `${placeholder}, ${base}` };
  }

  async function queuedResponse(request: Request): Promise<Response> {
    const { id, fields, etag } = writeOf(request, await jsonText(request, await request.blob()));
    // An id in an edit's body keeps its type, whereas one from the URL is always a string.
    const record = request.method === "POST" ? { ...fields, id } : { id, ...fields };
    return Response.json(record, { status: 202, headers: { etag } });
  }

  /** Every request leaves through here, queued or not. */
  async function send(input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
    const request = new Request(input, init);
    const { method, credentials, mode, cache, redirect, keepalive, referrerPolicy } = request;
    const bytes = await request.blob();
    const text = await jsonText(request, bytes);
    const headers = new Headers(request.headers);
    const placeholder = headers.get(PLACEHOLDER_HEADER);
    const versions = headers.get("if-match") ?? "";
    const used = `${request.url} ${text} ${versions}`.match(PLACEHOLDERS);
    if (used) await load(used).catch(console.error);

    const [url, json] = [urlWithIds(request.url), jsonWithIds(text)];
    if (method !== "GET" && (url.match(PLACEHOLDERS) || json.match(JSON_PLACEHOLDERS)))
      return Response.json({ message: "Not sent, because a record that it needs was not saved." }, { status: 424 });
    if (versions.match(PLACEHOLDERS)) {
      const known = versions.split(", ").map((each) => (each.match(PLACEHOLDERS) ? answers.get(each)?.etag : each));
      const newest = known.find(Boolean);
      if (newest) headers.set("if-match", newest);
      else headers.delete("if-match");
    }
    for (const [key] of request.headers) if (key.startsWith("local-")) headers.delete(key);
    checkUser();
    const body = json === text ? bytes : new Blob([json]);
    const signal = init?.signal ?? (input instanceof Request ? input.signal : null);
    const options = { method, headers, signal, credentials, mode, cache, redirect, keepalive, referrerPolicy };
    const response = await network(url, { ...init, ...options, body: body.size > 0 ? body : null });
    if (placeholder && (await isSaved(response))) await remember(placeholder, writeOf(request, text), response);
    return response;
  }

  /** Runs before the write leaves the queue. After a crash, its repeat brings the same answer. */
  async function remember(placeholder: string, write: Write, response: Response): Promise<void> {
    const id = write.method === "POST" ? await createdId(response) : "";
    const answer = { placeholder, id: id === "" ? write.id : id, etag: response.headers.get("etag") ?? "" };
    const stored = database.then((db) => {
      const { store, done } = db.transaction("answers", "readwrite", { durability: "strict" });
      return Promise.all([store.put(answer, placeholder), done]);
    });
    await stored.catch(console.error);
    tabs.postMessage({ ...write, ...answer });
    await publish({ ...write, ...answer });
  }

  function checkUser(): void {
    if (user() !== owner) throw new Error("The user has changed. Reload the page.");
  }

  async function fetch(input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
    checkUser();
    const given: Head = input instanceof Request ? input : { method: "GET", url: String(input), headers: {} };
    const method = (init?.method ?? given.method).toUpperCase();
    const headers = new Headers(init?.headers ?? given.headers);
    const isListed = routes.some((route) => route.test(listOf(method, normalizeUrl(given.url))));
    if (owner == null || !isListed || !["POST", "PUT", "PATCH", "DELETE"].includes(method)) return send(input, init);
    if (!headers.has(PLACEHOLDER_HEADER)) headers.set(PLACEHOLDER_HEADER, `pending-${crypto.randomUUID()}`);
    runningCalls++;
    void publish();
    return offline.fetch(input, { ...init, headers }).finally(() => {
      runningCalls--;
      return publish();
    });
  }

  /** `listener` runs when `writes()` or `isSending()` changes. In every tab, it gets each write that was saved. */
  function subscribe(listener: (saved?: Write) => void): () => void {
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  /** Whether the server may be about to save a write. True until the queue is read, and false while it is stuck. */
  function isSending(): boolean {
    const rows = offline.unsent.getSnapshot();
    const next = rows?.find(({ state }) => state !== "failed");
    const isStuck = [401, 403, 500, "signIn", "thrown"].includes(next?.reason?.status ?? next?.reason?.kind ?? 0);
    return runningCalls > 0 || (next ? !isStuck : !rows && !offline.unsent.error);
  }

  return { owner, offline, fetch, subscribe, serverId, isSending, writes: (): UnsentWrite[] => writes };
}

/** Change this if your server wraps its records, or has another name for `id`. */
async function createdId(response: Response): Promise<Id> {
  return parse(await response.clone().text())?.id ?? lastSegment(response.headers.get("location") ?? "");
}

/** A sign-in page or a captive portal answers 200 too. The body decides, because some servers label JSON as HTML. */
const isSaved = async (response: Response): Promise<boolean> =>
  response.status === 200 ? !response.redirected && !/^\s*</.test(await response.clone().text()) : response.ok;
const normalizeUrl = (url: string): string => new URL(url, document.baseURI).href.replace(/\/?([?#].*)?$/, "");
const listOf = (method: string, path: string): string => (method === "POST" ? path : path.replace(/\/[^/]*$/, ""));
const lastSegment = (path: string): string => decodeURIComponent(/([^/?]*)\/?(\?|$)/.exec(path)?.[1] ?? "");

async function jsonText({ headers }: Head, body?: BodyInit | null): Promise<string> {
  if (!/^[^;]*[/+]json\s*(;|$)/i.test(new Headers(headers).get("content-type") ?? "")) return "";
  return typeof body === "string" ? body : new Response(body).text();
}

function parse(text: string): { id?: Id | null } | undefined {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
