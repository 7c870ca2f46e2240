import type { OfflineFetchOptions } from "./fetch.js";
import type { FormsOptions } from "./forms.js";

/** The options of `offlineSite`. A relative URL is resolved against the site's root, so it means the same in every page and in the worker. */
export interface OfflineSiteOptions extends Pick<FormsOptions, "signIn" | "afterQueued"> {
  /** The start of the URLs whose forms may be queued, or a function that tests a Request. Sign-ins, sign-outs and passwords are left out. */
  match: OfflineFetchOptions["match"];
  /** Pages to copy before their first visit, with their scripts and styles. `afterQueued` is always among them. */
  ahead?: readonly (string | URL)[];
  /** The URL of the service worker. Default: "/sw.js". */
  worker?: string | URL;
  /** The URL of the .wasm file. Default: beside the classic script, or its place in the package. Set it if your bundler does not copy that file. */
  wasm?: string | URL;
  /** How many server errors fail a form that is being retried. Default: 5. */
  maxServerFailures?: number;
  /** Milliseconds after which an unanswered form is queued. Default: 270 000, or until the site has been silent for five seconds. */
  wait?: number;
}
