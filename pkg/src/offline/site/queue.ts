// A user's offline fetch, which is the same in pages and in the worker.
import { create } from "../fetch/create.js";
import { openEngine } from "../fetch/engine/open.js";
import { forms } from "../forms/forms.js";
import type { OfflineFetch } from "../types/fetch.js";
import type { FormHandling } from "../types/forms.js";
import type { SiteSettings } from "./settings.js";

/** The worker that sites used to copy has the same names, so its forms are still sent. */
export const queueName = (user: string): string => `site-${user}`;

interface Context {
  loadWasm(): Promise<void>;
  /** `forms` may have loaded a page. */
  onVisit(): void;
}

/** Never close it: the worker would then let the forms of that user's other tabs pass unchecked. */
export function openQueue(
  { ofFetch, ofForms }: SiteSettings,
  user: string,
  { loadWasm, onVisit }: Context,
): OfflineFetch {
  const handling = forms({ ...ofForms, user, retryServerErrors: false });
  const watched: FormHandling = {
    ...handling,
    request: (...call) => Promise.resolve(handling.request(...call)).finally(onVisit),
    onResponse: (...call) => Promise.resolve(handling.onResponse(...call)).finally(onVisit),
  };
  return create(queueName(user), { ...ofFetch, ...watched }, (host) => openEngine(host, loadWasm));
}
