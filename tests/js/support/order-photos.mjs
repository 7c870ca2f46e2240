// The photos of the page orders.html. The server reads each slowly, so that its progress can be watched, and only counts its bytes.
import { setTimeout as pause } from "node:timers/promises";
import { Refused } from "../fixtures/message-server.mjs";

const MOST_BYTES = 100_000_000;
/** How long a photo of any size takes, in milliseconds. */
const DURATION = 8_000;

/** @typedef {import("../../../www/orders-server.js").OfferedPhoto} OfferedPhoto */
/** @typedef {(share: number, began: number) => unknown} Pace Is awaited when a share of the body, from 0 to 1, has been read. `began` is by `performance.now()`. */

/** By the clock rather than a pause for each chunk, so that late timers don't add up. @type {Pace} */
function steadily(share, began) {
  const early = began + share * DURATION - performance.now();
  return early > 0 ? pause(early) : undefined;
}

/**
 * Accepts a photo once by its Idempotency-Key, when all of it has arrived. Rejects if it breaks off.
 * @param {{ network: boolean, cut: number, photos: Map<string, OfferedPhoto> }} book
 * @param {import("node:http").IncomingMessage} request
 * @param {import("node:http").ServerResponse} response
 * @param {Pace} [pace]
 */
export async function takePhoto(book, request, response, pace = steadily) {
  function needNetwork() {
    if (book.network) return;
    book.cut += 1;
    throw new Error("The network is off.");
  }
  needNetwork();
  const key = request.headers["idempotency-key"];
  const bytes = Number(request.headers["content-length"]);
  if (!key || Number.isNaN(bytes))
    throw new Refused(400, "A photo needs the headers Idempotency-Key and Content-Length.");
  if (bytes > MOST_BYTES) throw new Refused(413, `More than ${MOST_BYTES} bytes.`);
  const name = (new URLSearchParams(request.url.split("?")[1]).get("name") ?? "").slice(0, 255);

  // Each attempt has a row of its own, and the board shows the latest: an earlier one may still be draining its buffers.
  const { offered = 0, accepted = 0 } = book.photos.get(key) ?? {};
  /** @type {OfferedPhoto} */
  const row = { key, name, bytes, read: 0, offered: offered + 1, accepted, state: "receiving" };
  book.photos.set(key, row);
  const began = performance.now();
  try {
    // By default, leaving the loop detaches the socket, which the caller has to cut.
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      row.read += chunk.length;
      await pace(row.read / bytes, began);
      needNetwork();
    }
  } catch (error) {
    row.state = "broke off";
    throw error;
  }
  const latest = book.photos.get(key);
  if (latest.accepted === 0) latest.accepted += 1;
  row.state = "arrived";
  response.writeHead(204).end();
}
