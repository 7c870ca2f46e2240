/** The page's side of upload-memory.mjs. Each way opens its storage, and returns the function that stores a file and sends it. */
import { replay } from "../pkg/dist/http.js";
import { openBroker } from "../pkg/dist/index.js";
import { openOutbox, toStoredRequest } from "../pkg/dist/outbox.js";

const UPLOAD = "/upload";

function formOf(file) {
  const form = new FormData();
  form.set("note", "A video");
  form.set("video", file, "video.mp4");
  return form;
}

const settled = (target, event) =>
  new Promise((resolve, reject) => {
    target[event] = () => resolve(target.result);
    target.onerror = () => reject(target.error);
  });

async function byHand() {
  const opening = indexedDB.open("by-hand");
  opening.onupgradeneeded = () => opening.result.createObjectStore("files");
  const db = await settled(opening, "onsuccess");
  return async (file) => {
    const writing = db.transaction("files", "readwrite");
    writing.objectStore("files").put(file, 1);
    await settled(writing, "oncomplete");
    await fetch(UPLOAD, {
      method: "POST",
      body: await settled(db.transaction("files").objectStore("files").get(1), "onsuccess"),
    });
  };
}

const staged = (bodyOf, options) => async () => {
  const broker = await openBroker("uploads", { definitions: { queues: { files: {} } } });
  const outbox = await openOutbox("uploads");
  return async (file) => {
    await outbox.enqueue("files", await toStoredRequest(new Request(UPLOAD, { method: "POST", body: bodyOf(file) })));
    await broker.relay().idle();
    await broker.drain("files", replay(options));
    const left = await broker.pending("files").first();
    if (left !== undefined) throw new Error(`The file was not sent: ${left.lastError}`);
  };
};

export const WAYS = {
  "by hand": byHand,
  "a file": staged((file) => file),
  "a form, with progress": staged(formOf, { progress: true }),
  "another URL from request": staged((file) => file, { request: (request) => new Request(UPLOAD, request) }),
  "a form from request": staged((file) => file, {
    request: async (request) => new Request(request.url, { method: "POST", body: formOf(await request.blob()) }),
  }),
};
