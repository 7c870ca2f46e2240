// Which requests end a session. A site does not name its sign-out, so this goes by the usual URLs.
import type { Field } from "../forms/fields.js";
import { isOwn } from "./settings.js";

const IN_ANY_PLACE = /[/=]((log|sign)[-_]?out|log[-_]?off|(end[-_]?)?session)(\.\w+)?\/?([;?&#]|$)/i;
/** The last path segment, or a parameter that chooses a page. A search for "logout" is neither. */
const SIGN_OUT =
  /(^[^?#]*\/|[?&](action|do|op|page|task)=)((log|sign)[-_]?out|log[-_]?off|end[-_]?session)(\.\w+)?\/?([;?&#]|$)/i;

export const isSignOutUrl = (url: string): boolean => SIGN_OUT.test(url);

/** A write to such a URL is never queued. It may also be a sign-in, or keep the session alive. */
export const mayEndSession = (url: string): boolean => IN_ANY_PLACE.test(url);

/** Whether a write is a sign-out, whatever its answer will be. Rails and Laravel name a form's method in a field. */
export function endsSession({ url, method }: Request, fields: Field[] = []): boolean {
  const deletes =
    method === "DELETE" || fields.some(([name, value]) => name === "_method" && /^delete$/i.test(`${value}`));
  return deletes ? mayEndSession(url) : isSignOutUrl(url);
}

/** In a page, reports each sign-out that leaves for another origin. No worker sees such a navigation. */
export function onSignOutElsewhere(listener: () => void): void {
  const leaveFor = ({ defaultPrevented }: Event, url: unknown): void => {
    if (!defaultPrevented && typeof url === "string" && !isOwn(url) && isSignOutUrl(url)) listener();
  };
  // Only this sees a script's navigation. But older browsers lack it, and it misses a new tab.
  const navigation: EventTarget | undefined = Reflect.get(globalThis, "navigation");
  navigation?.addEventListener?.("navigate", (event) => leaveFor(event, Reflect.get(event, "destination").url));
  addEventListener("click", (event) =>
    leaveFor(event, event.composedPath().find((target) => target instanceof HTMLAnchorElement)?.href),
  );
  addEventListener("submit", (event) => leaveFor(event, (event.target as HTMLFormElement).action));
}
