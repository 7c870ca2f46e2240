// A PUT or DELETE decides the whole resource. Once one has succeeded, an older write to its URL would only undo it.
import type { StoredRequest } from "../types/http.js";
import { ownerOf } from "./authorize.js";
import { withoutHash } from "./target.js";

export const SUPERSEDED = "It is superseded: a later write to the same URL has succeeded. No retry sends it.";

/** With `Content-Range`, a PUT has only a part. */
export const replacesResource = ({ method, headers }: StoredRequest): boolean =>
  /^(PUT|DELETE)$/i.test(method) && !headers?.["content-range"];

/** Equal for the writes that change the same resource. A URL such as /me is another one for each user. */
export const resourceOf = (request: StoredRequest): string => `${ownerOf(request)} ${withoutHash(request.url)}`;

/** `older` may be any message's body. A POST is no write to the resource itself. */
export const supersedes = (newer: StoredRequest, older: StoredRequest | undefined): boolean =>
  typeof older?.url === "string" &&
  /^(PUT|PATCH|DELETE)$/i.test(older.method) &&
  !older.superseded &&
  resourceOf(older) === resourceOf(newer);
