// What `forms` does outside the attempts of its own engine.
import type { Settings } from "../fetch/settings.js";
import { copyOf, withFields } from "../http/answer.js";
import { isServiceWorker } from "../http/own-attempts.js";
import { markedQueued, QUEUED_HEADER } from "../http/queued.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { broadcast } from "../../shared/broadcast.js";
import { type FormCall, type FormsHook, type Receipts, SAVED_FORMS, type Write } from "../util/forms-hook.js";
import { sleep } from "../../shared/waiting.js";
import { decideForm } from "./answer.js";
import { bytesToRead, isDownload } from "./content.js";
import { fieldsOf, isForm, isSecret } from "./fields.js";
import { forgetAnswer, sendAndNote } from "./lost-answers.js";
import { pageUser } from "./page-user.js";
import { panelFor } from "./panel.js";
import { readQuotes } from "./quotes.js";
import { readReply } from "./reply.js";
import { beginPress } from "./second-press.js";
import type { Site } from "./site.js";
import { isSamePath, submissionOf } from "./submission.js";
import { renewTokens } from "./tokens.js";
import { visit } from "./visit.js";
import { notePostedPage, visitedPage } from "./worker-notes.js";
import { offlineHooksOf } from "../hooks.js";

export function hookFor(site: Site, queue: string, settings: Settings, receipts: Receipts): FormsHook {
  const isSaved = async (request: StoredRequest, response: Response): Promise<boolean> =>
    (await decideForm(await readReply(response), { site, sent: await submissionOf(request) }))?.verdict === "done";
  const announce = async (request: StoredRequest, response: Response): Promise<void> => {
    if (!(await isSaved(request, response))) return;
    broadcast(SAVED_FORMS, [request.url, (await fieldsOf(request)).filter(([name]) => !isSecret(name))]);
  };
  const begin = ({ id, request, init: given }: Write, over: AbortSignal): FormCall => {
    const { client, isStale, endOfWait } = offlineHooksOf(given).submitted ?? {};
    const requeue = async (queued: Response): Promise<Response> => {
      const first = queued.headers.get(QUEUED_HEADER) ?? "";
      return markedQueued((await settings.queuedResponse?.(request, first)) ?? queued, first);
    };
    const renew: FormCall["renew"] = async (stored, init) => {
      // Once its caller has got "queued", the browser would hide the redirect of a navigation. The engine can follow it.
      const waiting = new AbortController();
      void sleep(settings.wait, endOfWait ?? over).then(() => waiting.abort());
      const sent = await submissionOf(stored);
      const { html } = await visit(site, sent, waiting.signal);
      const [input, body] = await renewTokens(init.headers, sent, html);
      return { input, init: { ...init, body } };
    };
    return {
      ...beginPress(`${queue} ${client}`, request, over, requeue),
      ...(isStale && { renew }),
      endOfWait,
      user: site.isUserGiven ? site.user : globalThis.document ? undefined : pageUser(),
      onAnswer(stored, response): void {
        forgetAnswer(site, id);
        if (request.mode === "navigate" && response.type !== "opaqueredirect") notePostedPage(stored).catch(() => {});
        // If this fails, a refused form stays listed although it was corrected.
        if (response.ok && isForm(stored) && !isDownload(response)) announce(stored, copyOf(response)).catch(() => {});
      },
    };
  };
  return {
    receipts,
    panel: panelFor(queue, site.user),
    readQuotes: (ids) => readQuotes(site, ids),
    visitedPage,
    bytesToRead,
    pass: (request, send) => (isServiceWorker() ? sendAndNote(site, request, send) : send(request)),
    begin,
    async showsSaved(request): Promise<boolean> {
      const [timing] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
      const [url, redirected] = [location.href, Boolean(timing?.redirectCount)];
      if (timing?.type !== "navigate" || timing.responseStatus >= 400) return false;
      if (!redirected && !isSamePath(url, request.url)) return false;
      const page = new Response(new XMLSerializer().serializeToString(document), {
        headers: { "content-type": "text/html;charset=utf-8" },
      });
      return isSaved(request, withFields(page, { url, redirected }));
    },
  };
}
