// Reads an answer as text, within limits of size and time.
import { decode } from "../http/answer.js";
import { within } from "../../shared/waiting.js";

/** So many bytes of HTML or JSON are read. */
export const MOST_READ: number = 2 * 1024 * 1024;
/** Of plain text, only so many bytes are read, for quoting. */
const MOST_QUOTED = 2_048;
/** Milliseconds for a whole body. */
export const READ_TIMEOUT = 25_000;

export interface Content {
  readonly text: string;
  readonly charset?: string | undefined;
  readonly end: "whole" | "tooLarge" | "broken";
}

const typeOf = ({ headers }: Response): string => headers.get("content-type") ?? "text/html";

/** Whether a browser would save the answer, or open it as a file. */
export const isDownload = (response: Response): boolean =>
  /^\s*attachment/i.test(response.headers.get("content-disposition") ?? "") ||
  !/^text\/(?!csv|tab-)|[/+](json|xml|javascript)\b/i.test(typeOf(response));

export const isHtml = (response: Response): boolean => /html/i.test(typeOf(response));

export function bytesToRead(response: Response): number {
  if (isDownload(response)) return 0;
  if (/html|json/i.test(typeOf(response))) return MOST_READ;
  return /^text\/plain/i.test(typeOf(response)) ? MOST_QUOTED : 0;
}

/** Never rejects. The body counts as broken after `pause` milliseconds without a byte, or after `timeout` in all. */
export async function readBytes(
  { body }: Response,
  most: number,
  pause: number,
  timeout: number,
): Promise<[Blob, Content["end"]]> {
  const reader = body?.getReader();
  const deadline = performance.now() + timeout;
  const chunks: BlobPart[] = [];
  let end: Content["end"] = reader ? "tooLarge" : "whole";
  for (let left = most; reader && left > 0;) {
    const next = await within(Math.min(pause, deadline - performance.now()), reader.read()).catch(() => undefined);
    if (!next?.value) {
      end = next ? "whole" : "broken";
      break;
    }
    chunks.push(next.value.subarray(0, left));
    left -= next.value.length;
  }
  // Otherwise a clone would buffer all that the caller reads, and keep the download going if the caller cancels.
  reader?.cancel().catch(() => {});
  return [new Blob(chunks), end];
}

export async function readContent(response: Response, pause: number, timeout: number): Promise<Content> {
  const [bytes, end] = await readBytes(response, bytesToRead(response), pause, timeout);
  return { ...decode(new Uint8Array(await bytes.arrayBuffer()), typeOf(response)), end };
}
