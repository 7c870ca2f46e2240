// Without `forms`, a page with status 200 counts as saved, although many servers refuse a form that way.
import type { StoredRequest } from "../types/http.js";

/** A global, because the senders are bundled apart. */
const HINTED = /* @__PURE__ */ Symbol.for("pocket-broker.form-hint");
/** So many bytes of a form are searched for the names of its fields. */
const SEARCHED = 65_536;

/** Warns once if the answer to a queued request has a form with one of the request's fields. */
export async function hintAtForms({ url, body = "" }: StoredRequest, answer: string): Promise<void> {
  const form = /<form.+/is.exec(answer)?.[0];
  if (!form) return;
  const sent = `&${await new Response(body.slice(0, SEARCHED)).text().catch(() => "")}`;
  for (const [, name = ""] of form.matchAll(/\sname=["']?([\w.[\]-]+)/g)) {
    const isSent = sent.includes(`&${encodeURIComponent(name)}=`) || sent.includes(`name="${name}"`);
    if (!isSent || /csrf|token/i.test(name) || HINTED in globalThis) continue;
    Reflect.set(globalThis, HINTED, true);
    console.warn(
      "pocket-broker: A queued form got its own form back, and counts as saved. If the server has refused it, use `forms` from pocket-broker/forms.",
      url,
    );
  }
}
