// The server of httpStore. It keeps the messages in memory, and logs each change to a file to survive a restart.
import { once } from "node:events";
import { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";

const HOLD_MS = 60_000;
const KEY_LIFETIME_MS = 600_000;
const MAX_BYTES = 16 * 1024 * 1024;
const NOT_HELD = { heldBy: null, heldUntil: 0 };

/**
 * The fields of a message that the server reads. It stores the others unchanged.
 * @typedef {{ messageId: string, destination: string, time: number, numberOfRetries: number }} Message
 */
/** @typedef {Message & { order: number, heldBy: string | null, heldUntil: number }} Row */
/** @typedef {{ endpoint: string, messageId: string, change: Partial<Row> | null }} Entry `null` removes the row. */
/** @typedef {{ endpoint: string, instance: string }} Call */

/** @param {string} file Has one entry per line. Opening compacts it to one entry per row. */
function openLog(file) {
  /** @type {Map<string, Map<string, Row>>} */
  const endpoints = new Map();
  let lastOrder = 0;

  /** @type {(endpoint: string) => Map<string, Row>} */
  function rowsOf(endpoint) {
    const rows = endpoints.get(endpoint) ?? new Map();
    endpoints.set(endpoint, rows);
    return rows;
  }

  /** @param {Entry} entry */
  function apply({ endpoint, messageId, change }) {
    const rows = rowsOf(endpoint);
    if (change === null) rows.delete(messageId);
    else rows.set(messageId, /** @type {Row} */ ({ ...rows.get(messageId), ...change }));
    lastOrder = Math.max(lastOrder, change?.order ?? 0);
  }

  /** @param {Entry} entry */
  const lineOf = (entry) => `${JSON.stringify(entry)}\n`;

  /** @param {Entry} entry */
  function write(entry) {
    appendFileSync(file, lineOf(entry), { flush: true });
    apply(entry);
  }

  if (existsSync(file)) {
    // Text after the last newline was cut off by a crash, so no client got an answer for it.
    for (const line of readFileSync(file, "utf8").split("\n").slice(0, -1)) apply(JSON.parse(line));
  }
  const lines = [...endpoints].flatMap(([endpoint, rows]) =>
    [...rows].map(([messageId, change]) => lineOf({ endpoint, messageId, change })),
  );
  writeFileSync(`${file}.new`, lines.join(""), { flush: true });
  renameSync(`${file}.new`, file);

  return { rowsOf, write, nextOrder: () => lastOrder + 1 };
}

/**
 * Each method is synchronous, which makes it atomic.
 * @param {ReturnType<typeof openLog>} log
 * @param {() => number} now
 * @returns {Record<string, (call: any) => unknown>}
 */
function storeMethods({ rowsOf, write, nextOrder }, now) {
  /** @param {string} endpoint */
  const inOrder = (endpoint) => [...rowsOf(endpoint).values()].sort((a, b) => a.time - b.time || a.order - b.order);
  /** @param {Row} row */
  const isHeld = ({ heldUntil }) => heldUntil > now() && heldUntil <= now() + HOLD_MS;

  /**
   * Returns whether the message exists.
   * @param {Call & { messageId: string }} call
   * @param {(row: Row) => Entry["change"] | undefined} changeOf
   */
  function update({ endpoint, messageId }, changeOf) {
    const row = rowsOf(endpoint).get(messageId);
    if (row === undefined) return false;
    const change = changeOf(row);
    if (change !== undefined) write({ endpoint, messageId, change });
    return true;
  }

  return {
    /** @param {Call & { row: Message }} call */
    store({ endpoint, row }) {
      if (rowsOf(endpoint).has(row.messageId)) return false;
      write({ endpoint, messageId: row.messageId, change: { ...row, order: nextOrder(), ...NOT_HELD } });
      return true;
    },
    /** @param {Call & { messageId: string }} call */
    remove: (call) => update(call, () => null),
    /** @param {Call & { messageId: string, nextAttempt: number }} call */
    increment: (call) =>
      update(call, (row) => ({ numberOfRetries: row.numberOfRetries + 1, time: call.nextAttempt, ...NOT_HELD })),
    /** @param {Call & { messageId: string }} call */
    release: (call) => update(call, ({ heldBy }) => (heldBy === call.instance ? NOT_HELD : undefined)),
    /** @param {Call} call */
    next: ({ endpoint }) => inOrder(endpoint)[0]?.time ?? null,
    /** @param {Call & { at: number }} call */
    fetch({ endpoint, at, instance }) {
      const row = inOrder(endpoint).find((row) => row.time <= at && !isHeld(row));
      if (row === undefined) return null;
      write({ endpoint, messageId: row.messageId, change: { heldBy: instance, heldUntil: now() + HOLD_MS } });
      return row;
    },
    /** @param {Call & { destination?: string, before?: number, limit?: number }} call */
    select: ({ endpoint, destination, before = Infinity, limit }) =>
      inOrder(endpoint)
        .filter((row) => row.time < before && (destination === undefined || row.destination === destination))
        .slice(0, limit),
    /** @param {Call} call */
    count: ({ endpoint }) => rowsOf(endpoint).size,
  };
}

/**
 * Listens on 127.0.0.1. `origin` is the origin of your pages, for CORS.
 * @param {{ file: string, origin: string, port?: number, now?: () => number }} options
 * @returns {Promise<{ url: string, close: () => Promise<void> }>}
 */
export async function serveDelayedMessages({ file, origin, port = 0, now = Date.now }) {
  const methods = storeMethods(openLog(file), now);
  /** @type {Map<string, { time: number, json: string }>} */
  const answersByKey = new Map();

  /** @type {(method: string, key: string | undefined, body: string) => string} */
  function answer(method, key, body) {
    const call = JSON.parse(body);
    if (typeof call.endpoint !== "string" || typeof call.instance !== "string")
      throw new SyntaxError("endpoint and instance must be strings");
    for (const [oldKey, { time }] of answersByKey) {
      if (time > now() - KEY_LIFETIME_MS) break;
      answersByKey.delete(oldKey);
    }
    const known = key && answersByKey.get(key);
    if (known) return known.json;
    const json = JSON.stringify({ answer: methods[method](call) });
    if (key) answersByKey.set(key, { time: now(), json });
    return json;
  }

  const server = createServer(async (request, response) => {
    /** @type {(status: number, text?: string) => void} */
    const end = (status, text) =>
      response.writeHead(status, { "Content-Type": status === 200 ? "application/json" : "text/plain" }).end(text);
    response.setHeader("Cache-Control", "no-store");
    response.setHeader("Access-Control-Allow-Origin", origin);
    response.setHeader("Access-Control-Allow-Headers", "Authorization, Content-Type, Idempotency-Key");
    if (request.method === "OPTIONS") return end(204);
    // Authenticate the caller here, and keep each user from the endpoints of others.
    const method = request.url?.slice(1) ?? "";
    if (request.method !== "POST" || !Object.hasOwn(methods, method)) return end(404, "There is no such method.");
    try {
      const parts = [];
      let size = 0;
      for await (const part of request) {
        size += part.length;
        if (size > MAX_BYTES) return end(413, `More than ${MAX_BYTES} bytes.`);
        parts.push(part);
      }
      return end(200, answer(method, request.headers["idempotency-key"]?.toString(), Buffer.concat(parts).toString()));
    } catch (error) {
      return end(error instanceof SyntaxError ? 400 : 500, String(error));
    }
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  const address = /** @type {import("node:net").AddressInfo} */ (server.address());
  return {
    url: `http://127.0.0.1:${address.port}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}
