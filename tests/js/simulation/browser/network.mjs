// `fetch`, over one link whose rate all uploads share.
import { EventEmitter } from "node:events";
import { endOf } from "../ledger.mjs";
import { retryHeaders } from "../quirks.mjs";
import { contentOf, SERIAL } from "../server.mjs";

/** @import { Attempt } from "../ledger.mjs" */
/** @import { Answer } from "../server.mjs" */
/** @import { World } from "../world.mjs" */
/** @import { Tab } from "./tab.mjs" */

/** @type {(text: string) => ReadableStream<Uint8Array>} */
const cutOff = (text) =>
  new ReadableStream({
    start: (stream) => stream.enqueue(new TextEncoder().encode(text.slice(0, 4))),
    pull: (stream) => stream.error(new TypeError("network error")),
  });

/** @type {(url: string, answer: Answer, settings: World["settings"]) => Response} */
const responseOf = (url, answer, settings) => {
  const { status, redirect, isPage, isCut, retryAfter } = answer;
  const { location, etag, body: json } = contentOf(url, answer);
  const headers = {
    "content-type": isPage ? "text/html" : "application/json",
    etag,
    ...(location && { location }),
    ...(retryAfter && retryHeaders(retryAfter, settings.spelling)),
  };
  const text = isPage ? "<!doctype html><p>Welcome" : JSON.stringify(json).replace(`"${SERIAL}"`, SERIAL);
  const body = isCut ? cutOff(text) : text;
  return Object.defineProperties(new Response(status === 204 ? null : body, { status, headers }), {
    url: { value: new URL(redirect ?? url, url).href },
    ...(!settings.hidesRedirects && { redirected: { value: redirect !== undefined } }),
    clone: { value: () => responseOf(url, answer, settings) },
  });
};

/** Emits "send" with an attempt before it joins the ledger, and "end" when it has ended. */
export class Network extends EventEmitter {
  isUp = true;
  /** `navigator.onLine`, which may be wrong either way. */
  seemsOnline = true;
  /** @type {Map<Attempt, {left: number, arrive: () => void}>} */
  #uploads = new Map();
  #sharedAt = 0;
  #nextArrival;
  #world;

  /** @param {World} world */
  constructor(world) {
    super();
    this.#world = world;
  }

  /** @param {{isUp: boolean, seemsOnline: boolean}} state */
  set({ isUp, seemsOnline }) {
    const isNews = seemsOnline !== this.seemsOnline;
    if (isNews || isUp !== this.isUp)
      this.#world.log(`the network is ${isUp ? "up" : "down"}, and navigator.onLine is ${seemsOnline}`);
    Object.assign(this, { isUp, seemsOnline });
    if (isNews)
      for (const { tab } of this.#world.apps)
        tab.soon(() => tab.events.dispatchEvent(new Event(seemsOnline ? "online" : "offline")));
  }

  /** @type {(tab: Tab, url: string, init: RequestInit) => Promise<Response>} */
  fetch = (tab, url, init) =>
    new Promise((resolve, reject) => {
      const { headers, signal } = init;
      if (tab.isClosed) return;
      signal.throwIfAborted();
      const { chance, clock, changeAt, later, server, settings, log } = this.#world;
      const change = changeAt(url);
      /** @type {Attempt} */
      const attempt = {
        change,
        tab,
        init,
        key: new Headers(headers).get("idempotency-key"),
        beganAt: clock.now,
        onLine: [this.seemsOnline],
      };
      log(`${tab.name} sends ${change.name} with the key ${attempt.key}`);
      this.emit("send", attempt);
      change.attempts.push(attempt);

      const finish = (end, answer) => {
        if (attempt.end !== undefined) return;
        Object.assign(attempt, { end, answer, endedAt: clock.now });
        attempt.onLine.push(this.seemsOnline);
        this.#share(() => this.#uploads.delete(attempt));
        log(`${tab.name} ends ${change.name}: ${endOf(attempt)}`);
        this.emit("end", attempt);
        if (!signal.aborted) tab.reach("answer");
        tab.whenAwake(() => {
          if (answer) resolve(responseOf(url, answer, settings));
          else if (!tab.isClosed) reject(signal.reason ?? new TypeError("Failed to fetch"));
        });
      };
      const arrive = () => {
        const reply = this.isUp ? server.reply(attempt) : "network error";
        if (reply === "silence") return;
        clock.after(reply.lateBy ?? settings.roundTrip, () =>
          this.isUp && reply !== "network error" ? finish("answer", reply) : finish("network error"),
        );
      };
      signal.addEventListener("abort", () => {
        if (signal.reason?.details?.reason !== "cancelled") return finish("timeout");
        // A proxy may have the request already, and pass it on later.
        if (this.#uploads.has(attempt) && chance.odds(0.5)) later(chance.pick([100, 3_000, 10_000]), arrive);
        finish("cancel");
      });
      tab.onClose(() => finish("closed tab"));
      if (this.isUp) this.#share(() => this.#uploads.set(attempt, { left: change.bytes, arrive }));
      else tab.soon(() => finish("network error"));
    });

  /**
   * Credits the uploads with the bytes since the last call, and plans the next arrival.
   * @param {() => void} alter adds or removes an upload
   */
  #share(alter) {
    const {
      clock,
      settings: { bytesPerMs },
    } = this.#world;
    for (const upload of this.#uploads.values())
      upload.left -= ((clock.now - this.#sharedAt) * bytesPerMs) / this.#uploads.size;
    this.#sharedAt = clock.now;
    alter();
    clock.cancel(this.#nextArrival);
    if (this.#uploads.size === 0) return;
    const [[attempt, { left, arrive }]] = [...this.#uploads].sort(([, one], [, other]) => one.left - other.left);
    this.#nextArrival = clock.after((Math.max(0, left) * this.#uploads.size) / bytesPerMs, () => {
      this.#share(() => this.#uploads.delete(attempt));
      arrive();
    });
  }
}
