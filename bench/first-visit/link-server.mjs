/** A slow link that can die. All that a visit requests is under /bench-link/<visit>/, as are the bench's commands. */
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { ROUND_TRIP, sendSlowly } from "./server.mjs";

/** @typedef {import("node:http").IncomingMessage} IncomingMessage */
/** @typedef {import("node:http").ServerResponse} ServerResponse */
/** @typedef {{ body: string, ms: number }} Arrival `ms` counts from the link's return. */
/** @typedef {{ isDown: boolean, upAt: number, arrival?: Arrival }} Link */

/** @type {Map<string, Link>} */
const links = new Map();

/** @param {Link} link @param {string} name @param {IncomingMessage} request @param {ServerResponse} response @returns {Promise<void>} */
async function answer(link, name, request, response) {
  if (name === "down" || name === "up") {
    link.isDown = name === "down";
    link.upAt = performance.now();
    response.end();
  } else if (name === "arrival") {
    while (!link.arrival && !response.destroyed) await pause(50);
    response.end(JSON.stringify(link.arrival));
  } else if (link.isDown) {
    response.destroy();
  } else if (name === "orders") {
    const body = await text(request);
    // Like a download, the write pays one round trip.
    await pause(ROUND_TRIP);
    link.arrival ??= { body, ms: performance.now() - link.upAt };
    response.end();
  } else {
    await sendSlowly(name, response, link);
  }
}

/** @param {IncomingMessage} request @param {ServerResponse} response @returns {boolean} whether it answers */
export function handleLink(request, response) {
  const [, prefix, visit, ...path] = request.url.split("?")[0].split("/");
  if (prefix !== "bench-link") return false;
  if (!links.has(visit)) links.set(visit, { isDown: false, upAt: 0 });
  answer(links.get(visit), path.at(-1), request, response).catch((error) => response.writeHead(500).end(error.message));
  return true;
}
