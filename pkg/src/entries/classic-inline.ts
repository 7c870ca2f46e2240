// dist/classic-inline.js: `pocket-broker/classic` for bundlers. None would copy the wasm for the classic script, so this has the embedded one.
import * as api from "../classic/api.js";
import { defineElement } from "../unsent/element.js";
import { offlineSite } from "./site-inline.js";

defineElement();
globalThis.PocketBroker = { ...api, offlineSite };
