// Whether a form is refused, unsure or sent. Each result keeps the input. Without one, the table in http/verdict.ts holds.
import { isForbidden } from "../http/answer.js";
import { type Decision, headerRedirectOf, isChallenge, isJsonCall, isProof, wantsOnlyJson } from "../http/verdict.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { safely } from "../../shared/errors.js";
import { SIGNED_OUT } from "../util/failures.js";
import { isDownload } from "./content.js";
import { isForm, typeOf } from "./fields.js";
import type { Html } from "./html.js";
import type { Reply } from "./reply.js";
import { hasUsers, isSignIn, mayBeHome, mayRepeat, type Site } from "./site.js";
import { asksAgain, echoesIn, formIn, hasFields, isForLaravel, isSamePath, type Submission } from "./submission.js";
import { NOT_ALLOWED, type Visit } from "./visit.js";
import { newMessages, quote } from "./words.js";

export interface Context {
  readonly site: Site;
  readonly sent: Submission;
  /** The visit before the attempt. A direct attempt has none. */
  readonly before?: Visit | undefined;
  /** Loads the form's page now. Gives undefined if a form could not be sent. */
  readonly revisit?: () => Promise<Visit | undefined>;
  readonly reload?: (url: string) => Promise<Html | undefined>;
}

const SENT: Decision = { verdict: "done", isFinal: true };

export const unsure = (why: string): Decision => ({
  verdict: "fail",
  kind: "unsure",
  description: `${why}, so the form may or may not have been saved.`,
});

const refused = (body: string): Decision => ({
  verdict: "fail",
  kind: "refused",
  description: "The server refused the form.",
  body,
  isUnapplied: true,
});

export async function decideForm(reply: Reply, context: Context): Promise<Decision | undefined> {
  const { ok, status, headers, redirected, type, url } = reply.response;
  const { site, sent, before } = context;
  if (type === "opaqueredirect") return afterHiddenRedirect(context);
  const place = headerRedirectOf({ ok: true, headers, url }, sent.request.url);
  if (isChallenge(reply.response)) return undefined;
  const isAtSignIn = (place || redirected) && isSignIn(site, place ?? url, sent.page);
  const ofSignIn = isAtSignIn && (await afterSignIn(place ?? url, place ? undefined : reply.html, context));
  if (ofSignIn) return ofSignIn;
  if (place && ok) return SENT;
  if (status === 200 && isDownload(reply.response)) return unsure("The server answered with a file");
  if (redirected) return afterRedirect(reply, context);
  const isRepeatable = mayRepeat(site, sent.request.headers);
  if (status === 500 && !isRepeatable) return unsure("The server answered 500");
  // No later attempt would have a better token.
  const isLast = before?.isGone || (sent.wasForbidden && !isRepeatable);
  if (isForbidden(status) ? isLast : reply.html && [400, 422].includes(status)) return refused(reply.said);
  if ([400, 422].includes(status)) return afterFailure(Object(reply.json), context);
  if (!ok || (reply.html && isPageForApi(reply.html, sent.request))) return undefined;
  // SvelteKit shows the form after a success too, and gives a refusal its status.
  if (status !== 200 || headers.has("x-sveltekit-page")) return SENT;
  if (reply.end === "broken") return unsure("The answer broke off");
  return reply.html ? afterPage(reply, reply.html, context) : afterJson(Object(reply.json), context);
}

/** The table takes such a page for a sign-in or a captive portal. */
function isPageForApi({ isFragment }: Html, request: StoredRequest): boolean {
  const { accept = "", "hx-request": isOfHtmx } = request.headers;
  if (isForm(request)) return false;
  return wantsOnlyJson(accept) || (!isFragment && !isOfHtmx && isJsonCall({ accept, contentType: typeOf(request) }));
}

/** The browser hides where a navigation is redirected to. */
async function afterHiddenRedirect({ site, sent, before, revisit }: Context): Promise<Decision> {
  // A session that is valid now may have begun after the answer.
  if (!hasUsers(site) && !before?.isGone && !isForLaravel(sent) && (await revisit?.())) return SENT;
  return unsure("The browser hides where the server's redirect leads");
}

/** Gives undefined for a home page that names the form's user, although it has the sign-in form too. */
async function afterSignIn(url: string, html: Html | undefined, context: Context): Promise<Decision | undefined> {
  const { site, sent, before, revisit, reload } = context;
  const isHome = mayBeHome(site, url, sent);
  if (isHome && site.user && site.user === (html ?? (await reload?.(url)))?.user) return undefined;
  if (site.signIn === undefined) return unsure("The server redirected to a sign-in, and `signIn` is not set");
  if ((isHome || (site.user && before)) && (await revisit?.()))
    return isHome ? unsure("The server redirected to a page with the sign-in form") : refused(NOT_ALLOWED);
  return { verdict: "retry", kind: "signIn", reason: `Not saved yet: ${SIGNED_OUT}.`, isUnapplied: true };
}

/** Markup never proves a refusal here, because a saved record may be red too. */
async function afterRedirect({ response, html, end, errors }: Reply, context: Context): Promise<Decision> {
  const { url, ok, status } = response;
  const { site, sent, before, reload } = context;
  // After a 307 or 308, this is the answer to the form itself.
  if (!ok) return unsure(`The server redirected to ${url}, which answered ${status}`);
  // The form may never have arrived as a POST.
  if (isProof(status, false) && !isProof(status, sent.request.method === "POST"))
    return unsure(`The server redirected to ${url}, which answered ${status}`);
  const ofSignIn = html && site.signIn === undefined && showsSignIn(html, context);
  const decision = ofSignIn && (await afterSignIn(url, html, context));
  if (decision) return decision;
  const back = unsure("The server redirected back to the form");
  const echoes = echoesIn(html, sent);
  if (![sent.page, sent.request.url].some((own) => isSamePath(url, own))) return errors[0] && echoes > 0 ? back : SENT;
  const form = formIn(html, sent);
  const onlyAddsSlash = form && url === `${sent.request.url}/` && url !== sent.page;
  const isNotDeleted = url === sent.request.url && /\b(delete|remove|destroy)\b/i.test(new URL(url).pathname);
  if (end === "broken" || onlyAddsSlash || isNotDeleted) return back;
  if (!before) return errors[0] || (form && isForLaravel(sent)) ? back : SENT;
  if (!errors[0] && echoes <= echoesIn(before.html, sent)) return SENT;
  // A server that refuses by redirecting shows the errors or the input only once.
  const again = await reload?.(url);
  return newMessages(errors, again).length > 0 || echoesIn(again, sent) < echoes ? back : SENT;
}

async function afterJson(json: Record<string, unknown>, context: Context): Promise<Decision> {
  const { type, location } = json;
  const { request, page } = context.sent;
  const place = type === "redirect" && safely(() => new URL(location as string, request.url).href);
  if (place && isSignIn(context.site, place, page)) return (await afterSignIn(place, undefined, context)) ?? SENT;
  return afterFailure(json, context) ?? SENT;
}

/** A SvelteKit action's failure, which version 2 answers with 200. `data` is a JSON array of all that the action has returned. */
function afterFailure({ type, status, data }: Record<string, unknown>, { sent }: Context): Decision | undefined {
  if (type !== "failure" || typeof status !== "number") return undefined;
  const typed = new Set(sent.fields.map(([, value]) => value));
  const values = [safely(() => JSON.parse(data as string))].flat();
  return refused(quote(values.filter((value) => typeof value === "string" && !typed.has(value))));
}

function afterPage({ response, end, errors, said }: Reply, html: Html, context: Context): Decision {
  const { sent } = context;
  const form = formIn(html, sent);
  if (form && errors.some((error) => (error.form?.controls ?? html.loose) === form)) return refused(said);
  if (errors.length > 0 && (html.isFragment || html.forms.some(({ controls }) => hasFields(sent, controls))))
    return unsure("The server answered with an error");
  if (end !== "whole") return unsure("The answer is too large to read");
  if (response.headers.get("content-type")?.includes("turbo-stream")) return SENT;
  if (form && (!html.isFragment || asksAgain(html, sent))) return unsure("The server answered with the same form");
  return showsSignIn(html, context) ? unsure("The server answered with a sign-in form") : SENT;
}

/** A password field says nothing if the page had one beside the form. */
function showsSignIn(html: Html, { before, sent }: Context): boolean {
  const asksForPassword = ({ forms }: Html): boolean =>
    forms.some(({ controls }) => controls.some(({ type }) => type === "password"));
  return asksForPassword(html) && !(before && asksForPassword(before.html) && formIn(before.html, sent));
}
