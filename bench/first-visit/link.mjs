/** A page whose link the bench cuts before it calls `save`. */
import { createOfflineFetch, isQueued } from "../../pkg/dist/fetch.js";

const offline = createOfflineFetch(location.search.slice(1), { match: "./orders" });
/** @param {string} body @returns {Promise<boolean>} whether it was queued */
globalThis.save = async (body) => isQueued(await offline.fetch("./orders", { method: "POST", body }));
