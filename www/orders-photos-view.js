// @ts-check
// The photos on the page: their controls, those that wait or are under way, and those that the server has. File names are put in as text.
import { act, onPress } from "./actions.js";
import { byId, el, keyed, noteMore, ROWS, setText } from "./dom.js";
import { afterClick } from "./input.js";
import { addPhoto, cancelPhoto, nameOf, retryPhotos, watchPhotos } from "./orders-photos.js";
import { samplePicture } from "./orders-sample.js";
import { whyWaiting } from "./orders-view.js";
import { log, logRefusal, logResult } from "./view-log.js";
import { counted } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./broker.js").PendingPhoto} PendingPhoto */
/** @typedef {import("./orders-server.js").OfferedPhoto} OfferedPhoto */

/** The server refuses more, in bytes. */
const LARGEST = 100_000_000;

/** @param {number} bytes */
const size = (bytes) => (bytes < 100_000 ? `${Math.ceil(bytes / 1_000)} kB` : `${(bytes / 1_000_000).toFixed(1)} MB`);

/** @param {PendingPhoto} photo */
function createWaiting(photo) {
  const name = nameOf(photo);
  return el(
    "li",
    { class: "fresh", "data-what": name },
    el("strong", {}, name),
    el("button", { type: "button", class: "small", "aria-label": `Cancel: ${name}` }, "Cancel"),
    el("progress", { "aria-label": `Upload of ${name}` }),
    el("span", { class: "t-why" }),
  );
}

/** @param {PendingPhoto} photo */
function whileSending({ progress }) {
  if (!progress?.total) return "Sending…";
  const { loaded, total } = progress;
  return loaded < total
    ? `${size(loaded)} of ${size(total)} sent`
    : `${size(total)} sent. The server is still reading.`;
}

/** @param {PendingPhoto} photo */
function whileWaiting({ state, reason, headers }) {
  if (state === "failed")
    return headers.HttpStatus ? `Refused. The server answered ${headers.HttpStatus}.` : "It could not be sent.";
  if (document.documentElement.dataset.network === "off") return "The network is off.";
  return !reason || ["waiting", "paused"].includes(reason.kind)
    ? "Waits for its turn."
    : whyWaiting(reason.status ?? 0);
}

/** @param {HTMLElement} row @param {PendingPhoto} photo */
function updateWaiting(row, photo) {
  // The server plays the broken network, so an attempt still fills the socket's buffers. That is no progress.
  const isSending = photo.running && document.documentElement.dataset.network !== "off";
  const bar = /** @type {HTMLProgressElement} */ (row.querySelector("progress"));
  row.dataset.state = photo.state;
  bar.hidden = !isSending;
  bar.max = photo.progress?.total || 1;
  bar.value = photo.progress?.loaded ?? 0;
  setText(row.querySelector(".t-why"), isSending ? whileSending(photo) : whileWaiting(photo));
}

/** @param {PendingPhoto[]} photos */
function showWaiting(photos) {
  keyed(byId("photos"), photos, {
    key: ({ messageId }) => messageId,
    create: createWaiting,
    update: updateWaiting,
    rest: byId("photos-title"),
  });
  byId("no-photos").hidden = photos.length > 0;
  const retry = byId("retry-photos");
  retry.hidden = photos.every(({ lastError }) => lastError === null) && document.activeElement !== retry;
}

/** @param {Broker} broker @param {File} file */
async function add(broker, file) {
  if (file.size > LARGEST)
    return log(`${file.name} was not added: the server takes at most ${size(LARGEST)}.`, { kind: "note" });
  await addPhoto(broker, file);
  log(`${file.name} (${size(file.size)}) is stored.`);
}

/** @param {Broker} broker @param {HTMLElement} row */
async function cancel(broker, { dataset: { key = "", what } }) {
  logResult(
    await cancelPhoto(broker, key),
    `${what} is cancelled. If all of it was sent, the server may still accept it.`,
    `${what} is not waiting any more, so nothing has changed.`,
  );
}

/** @param {Broker} broker */
async function retry(broker) {
  const count = await retryPhotos(broker);
  logResult(count, `Trying ${counted(count, "photo")} again.`, "No photo is waiting for another attempt.");
}

/**
 * Wires the controls, and shows the pending photos from now on.
 * @param {Broker} broker
 * @returns {() => void} shows them again, after the network was switched
 */
export function livePhotos(broker) {
  const chooser = /** @type {HTMLInputElement} */ (byId("photo-file"));
  byId("choose-photo").addEventListener("click", () => chooser.click());
  chooser.addEventListener("change", () => {
    const file = chooser.files?.[0];
    // Otherwise the same file could not be chosen twice.
    chooser.value = "";
    if (file) void act("Choose a photo", () => add(broker, file));
  });
  onPress("sample-photo", "Add a sample", () => add(broker, samplePicture()));
  onPress("retry-photos", "Try now", () => retry(broker));
  byId("photos").addEventListener("click", ({ target }) => {
    const row = /** @type {HTMLElement} */ (target).closest("button")?.closest("li");
    if (row) void act("Cancel", () => cancel(broker, row));
  });

  const live = watchPhotos(broker);
  async function show() {
    await afterClick();
    showWaiting(live.getSnapshot() ?? []);
  }
  live.subscribe(() => (live.error === undefined ? show() : logRefusal("Reading the photos", live.error)));
  return show;
}

// ── the server's side ──

/** @param {number} number */
const times = (number) => (number === 0 ? "never" : number === 1 ? "once" : counted(number, "time"));

/** @param {OfferedPhoto} photo */
const createOffered = ({ name }) =>
  el(
    "li",
    { class: "fresh", "data-what": name },
    el("strong", {}, name),
    el("span", { class: "chip" }),
    el("span", { class: "t-why" }),
  );

/** @param {HTMLElement} row @param {OfferedPhoto} photo */
function updateOffered(row, { name, bytes, read, offered, accepted, state }) {
  if (row.dataset.accepted === "0" && accepted > 0) log(`The server has ${name}.`);
  Object.assign(row.dataset, { accepted: String(accepted), state });
  setText(row.querySelector(".chip"), state);
  const outcome = accepted > 0 ? `${size(bytes)}, accepted ${times(accepted)}` : `${size(read)} of ${size(bytes)} read`;
  setText(row.querySelector(".t-why"), offered > 1 ? `${outcome}, ${offered} attempts` : outcome);
}

/** @param {OfferedPhoto[]} photos */
export function showOfferedPhotos(photos) {
  keyed(byId("offered-photos"), photos, { key: ({ key }) => key, create: createOffered, update: updateOffered });
  byId("no-offered-photos").hidden = photos.length > 0;
  // The server lists no more, and does not say how many it has.
  noteMore("offered-photos", photos.length >= ROWS, photos.length);
}
