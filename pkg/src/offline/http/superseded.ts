// Which older writes to a URL would undo a newer one that has succeeded.
import type { StoredRequest } from "../../shared/types/request.js";
import { safely } from "../../shared/errors.js";
import { isObject } from "../../shared/rules.js";
import { ownerOf } from "./authorize.js";
import { withoutHash } from "./target.js";

export const SUPERSEDED = "It is superseded: a later write to the same URL has succeeded. No retry sends it.";

/** An HTML form can only POST, so frameworks read the method from a field or a header. */
export function methodOf({ method, headers, url, body }: StoredRequest): string {
  const fields = `${url}&${typeof body === "string" && /urlencoded/i.test(`${headers?.["content-type"]}`) ? body : ""}`;
  const named = headers?.["x-http-method-override"] ?? /[?&]_method=(\w+)/.exec(fields)?.[1];
  return `${(/^POST$/i.test(method) && named) || method}`.toUpperCase();
}

export const isWrite = (request: StoredRequest): boolean => /^(POST|PUT|PATCH|DELETE)$/.test(methodOf(request));

/** Equal for the writes that change the same resource. A URL such as /me is another one for each user. */
const resourceOf = (request: StoredRequest): string => `${ownerOf(request)} ${withoutHash(request.url)}`;

/** The first and last byte that it writes. */
const rangeOf = ({ headers }: StoredRequest): number[] =>
  /(\d+)-(\d+)/
    .exec(headers?.["content-range"] ?? "")
    ?.slice(1)
    .map(Number) ?? [0, Infinity];

/** The fields that it sets, if it leaves all others alone. */
function fieldsOf(request: StoredRequest): Record<string, unknown> | undefined {
  const fields = methodOf(request) === "PATCH" && safely(() => JSON.parse(request.body as string));
  return isObject(fields) ? fields : undefined;
}

/** Whether both are known to change different parts of the resource. */
function areApart(one: StoredRequest, other: StoredRequest): boolean {
  const [[from = 0, to = 0], [start = 0, end = 0]] = [rangeOf(one), rangeOf(other)];
  if (to < start || end < from) return true;
  const [ours, theirs] = [fieldsOf(one), fieldsOf(other)];
  if (!ours || !theirs) return false;
  // Both may repeat a field such as the record's id.
  return Object.keys(ours).every(
    (name) => !Object.hasOwn(theirs, name) || JSON.stringify(ours[name]) === JSON.stringify(theirs[name]),
  );
}

/** `older` may be any message's body. An older POST adds something, and so undoes nothing. */
export const supersedes = (newer: StoredRequest, older: StoredRequest | undefined): boolean =>
  typeof older?.url === "string" &&
  !older.superseded &&
  resourceOf(older) === resourceOf(newer) &&
  /^(PUT|PATCH|DELETE)$/.test(methodOf(older)) &&
  !areApart(newer, older);
