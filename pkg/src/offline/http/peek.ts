// Looks at the start of a response, and leaves its body unread.
import { type Content, readUpTo, text } from "./answer.js";

/** So many bytes show what kind of body it is. */
export const SNIFFED = 1_024;
/** A page may begin with long comments, or with a server's warnings. */
const PAGE_START = 16_384;
/** A captive portal may send only the tag that leads to its sign-in. */
const OF_A_PAGE = /<(!doctype\s+html|html|head|body)[\s>]|^<(meta|title|script)/i;
const OF_JSON = /^[{["]/;

/** `readUpTo` on a copy. */
export const peek = async (response: Response, most: number, isLenient?: boolean): Promise<Content> =>
  readUpTo({ response: response.clone(), cut: (): void => {} }, most, isLenient);

/** A page or a fragment. It looks at the body, because PHP and Express label everything as text/html by default, JSON and "OK" too. */
export async function isWebPage(response: Response): Promise<boolean> {
  const type = response.headers.get("content-type");
  if (type !== null && !/html/i.test(type)) return false;
  // The status of a failure counts even if its body breaks off.
  const content = await peek(response, SNIFFED, !response.ok);
  const start = text(content).trimStart();
  // Templates can put any amount of white space before the first tag.
  if (start === "") return type !== null && !content.isWhole;
  return type === null ? /^<(!doctype html|html)/i.test(start) : !OF_JSON.test(start) && /<[a-z!?]/i.test(start);
}

/** A document, and no fragment. A body that breaks off is judged by what has arrived. */
export async function isWholePage(response: Response): Promise<boolean> {
  if (!/html/i.test(response.headers.get("content-type") ?? "html")) return false;
  const start = text(await peek(response, PAGE_START, true)).trimStart();
  return !OF_JSON.test(start) && OF_A_PAGE.test(start);
}
