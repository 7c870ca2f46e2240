// @ts-check
// The photos: stored requests in a queue of their own, which `replay` uploads. Nothing here touches the page.
import { replay, toStoredRequest, watch } from "./broker.js";
import { PHOTOS } from "./orders-book.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./broker.js").PendingPhoto} PendingPhoto */

/** A refused photo is held, so it stays in the list with its reason. @param {Broker} broker */
export const sendPhotos = (broker) =>
  broker.activate(PHOTOS, replay({ progress: true }), { recoverability: { finally: "hold" } });

/** @param {Broker} broker @param {File} file */
export async function addPhoto(broker, file) {
  const request = new Request(`./orders/photos?${new URLSearchParams({ name: file.name })}`, {
    method: "POST",
    body: file,
  });
  // With a key of its own, a refused photo holds up no other.
  await broker.enqueue(PHOTOS, await toStoredRequest(request), { key: crypto.randomUUID() });
}

/** @param {PendingPhoto} photo */
export const nameOf = ({ body }) => new URL(body.url).searchParams.get("name") ?? "";

/** It also follows the progress of an upload, whichever tab sends it. @param {Broker} broker */
export const watchPhotos = (broker) =>
  watch(broker, (views) => /** @type {Promise<PendingPhoto[]>} */ (views.pending(PHOTOS).toArray()));

/** Resolves with false if the photo was gone already. @param {Broker} broker @param {string} messageId */
export const cancelPhoto = async (broker, messageId) =>
  (await broker.cancel(PHOTOS, { messageId }, { running: true })) > 0;

/** @param {Broker} broker */
export const retryPhotos = (broker) => broker.retryNow(PHOTOS);
