// What `forms` does about online submissions: it stores no sign-in, and tells `<pocket-unsent>` when a form is saved.
import { copyOf, withFields } from "../http/answer.js";
import type { StoredRequest } from "../types/http.js";
import { type FormsHook, SAVED_FORMS } from "../util/forms-hook.js";
import { decideForm } from "./answer.js";
import { isForm, isSecret } from "./fields.js";
import { isSignIn, type Site } from "./site.js";
import { isSamePath, submissionOf } from "./submission.js";

export function hookFor(site: Site): FormsHook {
  const announce = async (request: StoredRequest, response: Response): Promise<void> => {
    const sent = await submissionOf(request);
    if (((await decideForm(response, { site, sent }))?.verdict ?? "done") !== "done") return;
    const channel = new BroadcastChannel(SAVED_FORMS);
    channel.postMessage([request.url, sent.fields.filter(([name]) => !isSecret(name))]);
    channel.close();
  };
  return {
    excludes: (url): boolean => isSignIn(site, url, url),
    onAnswer(request, response): void {
      // If this fails, a refused form stays listed although it was corrected.
      if (response.ok && isForm(request)) announce(request, copyOf(response)).catch(() => {});
    },
    async showsSaved(request): Promise<boolean> {
      const [timing] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
      const [url, redirected] = [location.href, Boolean(timing?.redirectCount)];
      if (timing?.type !== "navigate" || timing.responseStatus >= 400) return false;
      if (!redirected && !isSamePath(url, request.url)) return false;
      const page = new Response(document.documentElement.outerHTML, { headers: { "content-type": "text/html" } });
      const sent = await submissionOf(request);
      return (await decideForm(withFields(page, { url, redirected }), { site, sent }))?.verdict === "done";
    },
  };
}
