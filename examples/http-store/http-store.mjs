// A delayed message store that keeps its messages on a server, such as server.mjs.
import { decodeBody, encodeBody } from "pocket-broker";

/** @typedef {import("pocket-broker").DelayedMessage} DelayedMessage */
/** @typedef {Omit<DelayedMessage, "time" | "body"> & { time: number, body: import("pocket-broker").EncodedBody }} Row */

/** @type {(message: DelayedMessage) => Promise<Row>} */
async function rowOf({ messageId, destination, time, headers, properties, body, numberOfRetries }) {
  const encoded = await encodeBody(body);
  return { messageId, destination, time: time.getTime(), headers, properties, body: encoded, numberOfRetries };
}

/** @type {(row: Row) => DelayedMessage} */
function messageOf({ messageId, destination, time, headers, properties, body, numberOfRetries }) {
  return { messageId, destination, time: new Date(time), headers, properties, body: decodeBody(body), numberOfRetries };
}

/**
 * @param {string} url The server's URL, without a slash at the end.
 * @param {{ headers?: () => Record<string, string> | Promise<Record<string, string>> }} [options]
 * @returns {import("pocket-broker").DelayedMessageStore}
 */
export function httpStore(url, { headers = () => ({}) } = {}) {
  const instance = crypto.randomUUID();
  /** @type {string | undefined} */
  let endpoint;

  /** @type {(method: string, fields: object, signal: AbortSignal) => Promise<any>} */
  async function call(method, fields, signal) {
    signal.throwIfAborted();
    const response = await fetch(`${url}/${method}`, {
      method: "POST",
      // If the browser or a proxy repeats the request, the key lets the server apply it only once.
      headers: { ...(await headers()), "Content-Type": "application/json", "Idempotency-Key": crypto.randomUUID() },
      body: JSON.stringify({ endpoint, instance, ...fields }),
      signal,
    });
    const text = await response.text();
    if (response.ok) return JSON.parse(text).answer;
    const status = `${response.status} ${response.statusText}`;
    throw new Error(`The delayed message store answered ${method} with ${status}: ${text.slice(0, 1_000)}`);
  }

  return {
    // Makes no request, so that the broker opens offline too.
    async initialize(endpointName, transactionMode) {
      if (transactionMode === "transaction-scope")
        throw new Error('httpStore does not support "transaction-scope". Use another transactionMode.');
      endpoint = endpointName;
    },

    store: async (message, signal) => call("store", { row: await rowOf(message) }, signal),
    remove: ({ messageId }, signal) => call("remove", { messageId }, signal),
    incrementFailureCount: ({ messageId }, nextAttempt, signal) =>
      call("increment", { messageId, nextAttempt: nextAttempt.getTime() }, signal),
    release: ({ messageId }, signal) => call("release", { messageId }, signal),

    async next(signal) {
      const time = await call("next", {}, signal);
      return time === null ? null : new Date(time);
    },

    async fetchNextDueTimeout(at, signal) {
      const row = await call("fetch", { at: at.getTime() }, signal);
      return row && messageOf(row);
    },

    select: async ({ destination, before, limit }, signal) =>
      (await call("select", { destination, before: before?.getTime(), limit }, signal)).map(messageOf),
    count: (signal) => call("count", {}, signal),
  };
}
