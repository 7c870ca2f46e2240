/** A page that saves one order through the entry. */
import { createOfflineFetch } from "../../pkg/dist/fetch.js";
import { DATABASE, ORDER, send } from "./shared.mjs";

const offline = createOfflineFetch(DATABASE, { match: "/bench-accept", fetch: send });
await offline.fetch("/bench-accept", ORDER);
