// dist/classic-inline.js: `pocket-broker/classic` for bundlers. None would copy the wasm for the classic script, so this has the embedded one.
import * as api from "./api.js";
import { defineElement } from "../offline/unsent/element.js";
import { offlineSite } from "../offline/entries/site-inline.js";

defineElement();
globalThis.PocketBroker = { ...api, offlineSite };
