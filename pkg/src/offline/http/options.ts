// The options of the HTTP entry, read once.
import { describe, flag, oneOf, options, positiveMilliseconds, whole } from "../../shared/check.js";
import { checked } from "../../broker/add-on.js";
import { invalid, shown } from "../../shared/errors.js";
import { check } from "../../shared/rules.js";
import { tagOf } from "../../shared/tag.js";
import { ORIGINS, replaySettings, type ReplaySettings, requestSettings, type RequestSettings, toHeaders } from "./settings.js";
import type { HttpOptions, HttpTransportOptions, ReplayOptions } from "../types/http.js";
import { offlineHooksOf } from "../hooks.js";

const PROTOCOLS = ["plain", "envelope"] as const;
const ON_REFUSED = ["hold", "error-queue", "end"] as const;

export interface TransportSettings extends RequestSettings {
  readonly url: string;
  readonly protocol: "plain" | "envelope";
  readonly request: HttpTransportOptions["request"];
  readonly reply: HttpTransportOptions["reply"];
  readonly onResponse: HttpTransportOptions["onResponse"];
  readonly onRefused: "hold" | "error-queue" | "end";
}

const READERS = { headers: readHeaders, timeout: positiveMilliseconds, fetch: readFunction<typeof fetch>, idempotencyKey: readIdempotencyKey };

export function transportOptions(given: HttpTransportOptions): TransportSettings {
  return checked(() => {
    const read = options(given, "options", {
      url: readUrl, protocol: (value, argument) => oneOf(value, argument, PROTOCOLS), request: readFunction<NonNullable<HttpTransportOptions["request"]>>,
      reply: readFunction<NonNullable<HttpTransportOptions["reply"]>>, onRefused: (value, argument) => oneOf(value, argument, ON_REFUSED),
      onResponse: readFunction<NonNullable<HttpTransportOptions["onResponse"]>>, ...READERS,
    });
    const { url, protocol = "plain", request, reply, onResponse, onRefused = protocol === "plain" ? "hold" : "end" } = read;
    if (url === undefined) throw invalid("url", "must be given: where messages are POSTed");
    if (protocol === "envelope") {
      if (request !== undefined) throw invalid("request", "is of the plain protocol: an endpoint that speaks the wire protocol gets envelopes as they are; leave it out");
      if (reply !== undefined) throw invalid("reply", "is of the plain protocol: an endpoint that speaks the wire protocol answers with envelopes; leave it out");
      for (const name of ["onResponse", "idempotencyKey"] as const) {
        if (read[name] !== undefined) throw invalid(name, "is an option of the plain protocol: envelopes carry their own numbers and acknowledgements; leave it out");
      }
      if (onRefused !== "end") throw invalid("onRefused", "is \"end\" with the envelope protocol: leave it out");
    }
    return { url, protocol, request, reply, onResponse, onRefused, ...requestSettings(read) };
  });
}

export function replayOptions(given: ReplayOptions | undefined): ReplaySettings {
  return checked(() => {
    if (Array.isArray(given)) throw invalid("options", "must be an object, not an array. To use the handler, pass `replay()` to `activate`, not `replay`");
    const { adapter } = offlineHooksOf(given);
    const read = options(given, "options", {
      ...READERS, request: readFunction<NonNullable<ReplayOptions["request"]>>, onResponse: readFunction<NonNullable<ReplayOptions["onResponse"]>>,
      maxServerFailures: (value: unknown, argument: string) => (value === Infinity ? value : whole(value, argument, 1)), progress: flag,
      origins: (value: unknown, argument: string) => check(value, argument, ORIGINS) as string[],
      // `forms` returns these too. Here no caller waits for an answer.
      ...(adapter && { queuedResponse: readFunction, keepAborted: flag }) as object,
    });
    return adapter?.forReplay(replaySettings(read)) ?? replaySettings(read);
  });
}

export function readUrl(value: unknown, argument: string): string {
  const isUrl = typeof value === "string" || tagOf(value) === "URL";
  if (!isUrl) throw invalid(argument, `must be a string or a URL, not ${describe(value)}`);
  const base = globalThis.document?.baseURI ?? globalThis.location?.href;
  let url: URL;
  try {
    url = new URL(value as string, base);
  } catch {
    throw invalid(argument, `must be a URL, absolute or relative to ${base ?? "a page, which there is none of here"}, not ${JSON.stringify(String(value))}`);
  }
  if (!/^https?:$/.test(url.protocol)) throw invalid(argument, `must be of http or https, not of ${url.protocol.slice(0, -1)}`);
  if (url.username !== "" || url.password !== "") throw invalid(argument, "must have no name and no password in it, which fetch refuses: give them as the header Authorization");
  return url.href;
}

function readHeaders(value: unknown, argument: string): NonNullable<HttpOptions["headers"]> {
  if (typeof value === "function") return value as () => HeadersInit;
  // Headers would read a Promise as an empty object, and every request would go without its token.
  if (tagOf(value) === "Promise") return () => value as Promise<HeadersInit>;
  const expected = "must be an object of header names and values, an array of pairs, a Headers, or a function that returns one";
  if (typeof value !== "object") throw invalid(argument, `${expected}, not ${describe(value)}`);
  try {
    return toHeaders(value as HeadersInit);
  } catch (error) {
    throw invalid(argument, `${expected} (${shown(error).message})`);
  }
}

function readIdempotencyKey(value: unknown, argument: string): NonNullable<HttpOptions["idempotencyKey"]> {
  if (value !== false && typeof value !== "function") throw invalid(argument, `must be false, or a function from the default key to the header's value, not ${describe(value)}`);
  return value as false | ((key: string) => string);
}

function readFunction<F>(value: unknown, argument: string): F {
  if (typeof value !== "function") throw invalid(argument, `must be a function, not ${describe(value)}`);
  return value as F;
}
