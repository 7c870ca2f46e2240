// What a server's answer means for a form. Without a decision here, the table in http/verdict.ts holds.
import { isForbidden } from "../http/answer.js";
import { type Decision, headerRedirectOf, wantsOnlyJson } from "../http/verdict.js";
import { safely } from "../util/errors.js";
import { SIGNED_OUT } from "../util/forms-hook.js";
import { within } from "../util/waiting.js";
import { isForm } from "./fields.js";
import { collapsed, type Html, type Message, readHtml } from "./html.js";
import { isSignIn, type Site } from "./site.js";
import { echoesIn, formIn, hasFields, isForLaravel, isSamePath, type Submission } from "./submission.js";
import type { Visit } from "./visit.js";

export interface Context {
  readonly site: Site;
  readonly sent: Submission;
  /** The visit before the attempt. A direct attempt has none. */
  readonly before?: Visit | undefined;
  /** Loads the form's page now. Gives undefined if a form could not be sent. */
  readonly revisit?: () => Promise<Visit | undefined>;
}

/** In characters. */
const LONGEST_REASON = 500;

/** Milliseconds for reading a page after a redirect. An attempt that reaches its own time limit would be repeated. */
export const PAGE_TIMEOUT = 5_000;

const DONE: Decision = { verdict: "done", isFinal: true };

const inDoubt = (why: string): Decision => ({
  verdict: "fail",
  kind: "unsure",
  description: `${why}, so the form may or may not have been saved.`,
});

const mayBeSignIn = (url: string): Decision => inDoubt(`The server redirected to ${url}, and \`signIn\` is not set`);

function refused(reasons: string[], isUnapplied = true): Decision {
  const body = [...[...new Set(reasons)].join("\n")].slice(0, LONGEST_REASON).join("");
  return {
    verdict: "fail",
    kind: "refused",
    description: `The server refused the form${body ? `: ${body}` : "."}`,
    body,
    isUnapplied,
  };
}

/** Reads the response's body. */
export async function decideForm(response: Response, context: Context): Promise<Decision | undefined> {
  const { ok, status, headers, redirected } = response;
  if (response.type === "opaqueredirect") return afterHiddenRedirect(context);
  const place = headerRedirectOf({ ok: true, headers, url: response.url }, context.sent.request.url);
  if (place !== undefined && (ok || isSignIn(context.site, place, context.sent.page)))
    return afterRedirectTo(place, context);
  if (redirected) return afterRedirect(response, context);
  // No later attempt would have a better token.
  if (context.before?.isGone && isForbidden(status)) return refused([]);
  if (![200, 400, 422].includes(status)) return undefined;

  const text = await response.text().catch(() => undefined);
  if (text === undefined) return ok ? inDoubt("The answer broke off") : undefined;
  const json = safely(() => JSON.parse(text));
  if (json !== undefined) return ok ? afterAction(Object(json), context) : undefined;
  const type = headers.get("content-type") ?? "html";
  if (!type.includes("html")) return undefined;
  if (!ok) return refused(reasonsIn(readHtml(text), context));
  // The table takes this page for a captive portal's.
  if (!isForm(context.sent.request) && wantsOnlyJson(context.sent.request.headers["accept"] ?? "")) return undefined;
  // SvelteKit shows the form after a success too, and gives a refusal its status.
  return headers.has("x-sveltekit-page") ? DONE : afterPage(readHtml(text), type.includes("turbo-stream"), context);
}

/** The browser hides where a navigation is redirected to. */
async function afterHiddenRedirect({ site, sent, revisit }: Context): Promise<Decision> {
  // A session that is valid now may have begun after the answer.
  const hasUsers = site.signIn !== undefined || Boolean(site.user);
  if (!hasUsers && !isForLaravel(sent) && (await revisit?.())) return DONE;
  return inDoubt("The server's redirect came after `wait`, and the browser hides whether it leads to a sign-in");
}

/** For a redirect of which only the target is known. */
function afterRedirectTo(url: string, { site, sent }: Context): Decision {
  if (!isSignIn(site, url, sent.page)) return DONE;
  if (site.signIn === undefined) return mayBeSignIn(url);
  return { verdict: "retry", kind: "signIn", reason: `Not saved yet: ${SIGNED_OUT}.`, isUnapplied: true };
}

async function afterRedirect(response: Response, context: Context): Promise<Decision> {
  const { url, ok, status } = response;
  const { sent, before, revisit } = context;
  const decision = afterRedirectTo(url, context);
  if (decision !== DONE) return decision;
  // After a 307 or 308, this is the answer to the form itself.
  if (!ok) return inDoubt(`The server redirected to ${url}, which answered ${status}`);
  const html = await within(PAGE_TIMEOUT, response.text()).then(readHtml, () => undefined);
  const isBack = [sent.page, sent.request.url].some((own) => isSamePath(url, own));
  const showsInput = (page: Html): boolean =>
    before !== undefined && echoesIn(page, sent) > echoesIn(before.html, sent);
  // Some servers refuse a form by redirecting to it, and show the errors or the input there once.
  if (html && (isBack || formIn(html, sent)) && newMessagesIn(html, context, "error").length > 0)
    return refused(reasonsIn(html, context), showsInput(html));
  if (html && context.site.signIn === undefined && showsSignIn(html, context)) return mayBeSignIn(url);
  if (!isBack) return DONE;
  const doubt = inDoubt("The server redirected back to the form");
  // A redirect that only adds a slash has dropped the form.
  if (!html || (url === `${sent.request.url}/` && url !== sent.page && formIn(html, sent))) return doubt;
  // The page that deletes a record would be gone with the record.
  if (url === sent.request.url && /\b(delete|remove|destroy)\b/i.test(new URL(url).pathname)) return doubt;
  if (!before) return isForLaravel(sent) && formIn(html, sent) ? doubt : DONE;
  if (!showsInput(html)) return DONE;
  const after = await revisit?.();
  return after && showsInput(after.html) ? DONE : doubt;
}

/** For the JSON of a SvelteKit action. Its `data` is a JSON array of all the values that the action has returned. */
function afterAction(
  { type, status, location, data }: Record<string, unknown>,
  context: Context,
): Decision | undefined {
  const { request, fields } = context.sent;
  if (type === "redirect" && typeof location === "string")
    return afterRedirectTo(safely(() => new URL(location, request.url).href) ?? location, context);
  if (type !== "failure" || typeof status !== "number") return undefined;
  const values: unknown[] = [safely(() => JSON.parse(data as string))].flat();
  const isReason = (value: unknown): value is string =>
    typeof value === "string" && !fields.some((field) => field[1] === value);
  return refused(values.filter(isReason));
}

/** For HTML with status 200. */
function afterPage(html: Html, isTurboStream: boolean, context: Context): Decision {
  const { sent, before } = context;
  const hasErrors = newMessagesIn(html, context, "error").length > 0;
  // htmx may replace only the inside of a form.
  const hasInside = html.isFragment && html.loose.length > 0 && hasFields(sent, html.loose);
  if (formIn(html, sent) || (hasInside && before && formIn(before.html, sent))) {
    if (hasErrors || !looksSaved(html, context)) return refused(reasonsIn(html, context));
    // Turbo's convention for a refusal is 422.
    return isTurboStream ? DONE : inDoubt("The server answered with the same form, but without an error");
  }
  if (hasErrors && (html.isFragment || html.forms.some(({ controls }) => hasFields(sent, controls))))
    return refused(reasonsIn(html, context), false);
  return showsSignIn(html, context) ? inDoubt("The server answered with a sign-in form") : DONE;
}

/** The page reports a success, or it lists the input beside an empty form. */
function looksSaved(html: Html, context: Context): boolean {
  const { sent } = context;
  const isInput = ({ text }: Message): boolean => sent.fields.some(([, value]) => collapsed(String(value)) === text);
  const isListed = echoesIn(html, sent) === 0 && newMessagesIn(html, context).some(isInput);
  return isListed || newMessagesIn(html, context, "success").length > 0;
}

/** A password field says nothing if the page had one beside the form. */
function showsSignIn(html: Html, { before, sent }: Context): boolean {
  const asksForPassword = ({ forms }: Html): boolean =>
    forms.some(({ controls }) => controls.some(({ type }) => type === "password"));
  return asksForPassword(html) && !(before && asksForPassword(before.html) && formIn(before.html, sent));
}

/** The messages of a kind that the form's page did not have before. */
function newMessagesIn({ messages }: Html, { before }: Context, kind?: Message["kind"]): Message[] {
  const old = new Set(before?.html.messages.map((message) => message.kind + message.text));
  return messages.filter((message) => message.kind === kind && !old.has(message.kind + message.text));
}

function reasonsIn(html: Html, context: Context): string[] {
  // Without an earlier page to compare, unmarked text would be the whole layout.
  const unmarked = context.before || html.isFragment ? newMessagesIn(html, context) : [];
  const best = [newMessagesIn(html, context, "error"), newMessagesIn(html, context, "alert")].find(
    (found) => found.length > 0,
  );
  return (best ?? unmarked).map(({ label, text }) => (label && !text.includes(label) ? `${label}: ${text}` : text));
}
