// A call as a stored request. Reading a body back from a Request takes about as long as a commit, which a closing page does not have.
import { LARGE, withBodyOf, withBytes, withoutBody } from "../../shared/request/to-stored-request.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { safely } from "../../shared/errors.js";
import { tagOf } from "../../shared/tag.js";
import { pageUrl } from "./match.js";
import { sizeOf } from "./record.js";

export interface Capture {
  /** A copy that needed no reading, if the kind of body allows one. */
  readonly now: StoredRequest | undefined;
  read(): Promise<StoredRequest>;
}

/** `request` is made of the two arguments of the call. */
export function capture(request: Request, input: RequestInfo | URL, init: RequestInit | undefined): Capture {
  const head = headOf(request, init);
  const withBody = (body: StoredRequest["body"]): StoredRequest => (body === undefined ? head : { ...head, body });
  const given = tagOf(init?.body) === "URLSearchParams" ? String(init?.body) : (init?.body ?? undefined);
  if (typeof given === "string" || (given === undefined && tagOf(input) !== "Request")) {
    const now = withBody(given);
    return { now, read: async () => (sizeOf(now) < LARGE ? now : withBodyOf(request, head)) };
  }
  const copy = request.keepalive ? copyOf(given, head) : undefined;
  return {
    now: copy === undefined ? undefined : withBody(copy),
    read: async (): Promise<StoredRequest> => {
      // `withBodyOf` makes a Blob, which keeps a file out of memory but takes calls to another process.
      // A Request with JSON is usually one that an HTTP client has built in memory.
      const isBuilt = given === undefined && head.headers["content-type"]?.includes("json");
      const bytes =
        isBuilt &&
        (await request
          .clone()
          .arrayBuffer()
          .catch(() => undefined));
      return bytes && bytes.byteLength < LARGE ? withBytes(head, bytes) : withBodyOf(request, head);
    },
  };
}

function headOf(request: Request, init: RequestInit | undefined): StoredRequest {
  const head = withoutBody(request);
  // Another page may send it, and servers read the form's page from `Referer`.
  if (pageUrl().startsWith("http")) head.referrer ??= pageUrl();
  if (init?.priority) head.priority = init.priority;
  return head;
}

function copyOf(body: BodyInit | undefined, { headers }: StoredRequest): StoredRequest["body"] {
  if (ArrayBuffer.isView(body)) return body.buffer.slice(body.byteOffset, body.byteOffset + body.byteLength);
  if (body instanceof ArrayBuffer) return body.slice(0);
  const boundary = headers["content-type"]?.split("boundary=")[1];
  return body instanceof FormData && boundary ? multipart(body, boundary) : undefined;
}

/** The same bytes as the browser's encoding. A file can't be read synchronously. */
function multipart(form: FormData, boundary: string): string | undefined {
  const lines = (text: string): string => text.replace(/\r\n?|\n/g, "\r\n");
  let body = "";
  for (const [name, value] of form) {
    if (typeof value !== "string") return undefined;
    const escaped = lines(name).replace(/["\r\n]/g, encodeURIComponent);
    body += `--${boundary}\nContent-Disposition: form-data; name="${escaped}"\n\n${lines(value)}\n`;
  }
  return lines(`${body}--${boundary}--\n`);
}

/** A Request does not say whether its body was given as a stream, but only such a one can't take the mode "no-cors". */
export const hasStream = (request: Request, { body }: RequestInit): boolean =>
  body
    ? tagOf(body) === "ReadableStream"
    : !safely(() => new Request(request.clone(), { method: "POST", mode: "no-cors" }));
