// What a Content Security Policy allows. A worker has the policy that came with its script.
import { memory } from "./memory.js";
import { isOwn } from "./settings.js";

const HEADER = "content-security-policy";
const META = /<meta\s+http-equiv=["']?content-security-policy["']?\s+content="([^"]*)/i;

export const policyOf = ({ headers }: Response, html = ""): string =>
  `${headers.get(HEADER) ?? ""},${META.exec(html)?.[1] ?? ""}`;

/** A header may have several policies, and each must allow it. */
const allows = (policies: string, directive: string, isMatch: (source: string) => boolean): boolean =>
  policies.split(",").every((policy): boolean => {
    const directives = policy.split(";").map((each) => each.trim().split(/\s+/));
    const named = (name: string): string[] | undefined => directives.find(([own]) => own?.toLowerCase() === name);
    return (named(directive) ?? named("default-src"))?.some(isMatch) ?? true;
  });

export const allowsWasm = (policies: string): boolean =>
  allows(policies, "script-src", (source) => /^'(wasm-)?unsafe-eval'$/i.test(source));

/** The worker's request for a script or an image falls under `connect-src`. A source with a path counts as no match. */
export function mayFetch(url: string): boolean {
  const { protocol, host, origin } = new URL(url);
  const isWildcard = (source: string): boolean => source.includes("*.") && host.endsWith(source.replace(/.*\*/, ""));
  const isMatch = (source: string): boolean => ["*", protocol, host, origin].includes(source) || isWildcard(source);
  return isOwn(url) || allows(memory.policy, "connect-src", isMatch);
}

export const mayFetchAll = (): boolean => allows(memory.policy, "connect-src", (source) => source === "*");

/** Rejects if the worker may not reach its own site, where it would fail every page. */
export async function readPolicy(): Promise<string> {
  const response = await fetch(location.href, { cache: "no-store" });
  if (!response.ok) throw new Error(`The worker's script answered ${response.status}.`);
  return policyOf(response);
}
