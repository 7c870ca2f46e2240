// What `forms` does outside the attempts of its own engine.
import { copyOf, withFields } from "../http/answer.js";
import { isServiceWorker } from "../http/own-attempts.js";
import type { StoredRequest } from "../types/http.js";
import { type FormsHook, SAVED_FORMS } from "../util/forms-hook.js";
import { decideForm } from "./answer.js";
import { fieldsOf, isForm, isSecret } from "./fields.js";
import { sendWithReceipt } from "./receipts.js";
import { isSignIn, type Site } from "./site.js";
import { isSamePath, submissionOf } from "./submission.js";

export function hookFor(site: Site): FormsHook {
  const isSaved = async (request: StoredRequest, response: Response): Promise<boolean> => {
    if (!response.ok) return false;
    const decision = await decideForm(response, { site, sent: await submissionOf(request) });
    return decision ? decision.verdict === "done" : isForm(request);
  };
  const announce = async (request: StoredRequest, response: Response): Promise<void> => {
    if (!(await isSaved(request, response))) return;
    const fields = await fieldsOf(request);
    const channel = new BroadcastChannel(SAVED_FORMS);
    channel.postMessage([request.url, fields.filter(([name]) => !isSecret(name))]);
    channel.close();
  };
  return {
    excludes: (url): boolean => isSignIn(site, url, url),
    pass: (request, send) => (isServiceWorker() ? sendWithReceipt(request, send, isSaved) : send(request)),
    onAnswer(request, response): void {
      // If this fails, a refused form stays listed although it was corrected.
      if (isForm(request)) announce(request, copyOf(response)).catch(() => {});
    },
    async showsSaved(request): Promise<boolean> {
      const [timing] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
      const [url, redirected] = [location.href, Boolean(timing?.redirectCount)];
      if (timing?.type !== "navigate" || timing.responseStatus >= 400) return false;
      if (!redirected && !isSamePath(url, request.url)) return false;
      const page = new Response(new XMLSerializer().serializeToString(document), {
        headers: { "content-type": "text/html" },
      });
      return isSaved(request, withFields(page, { url, redirected }));
    },
  };
}
