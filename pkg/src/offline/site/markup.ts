// What the worker needs from a page, a style sheet or a script: the files that it loads.
import { Parser } from "htmlparser2";
import { withoutHash } from "../http/target.js";
import { safely } from "../../shared/errors.js";

const CSS_URL = /(?:@import\s*["']|url\(\s*["']?)([^"'()\s]{1,2000})/g;
const IMPORT = /\b(?:from|import)\s*(?:\(\s*)?["']((?:\.{0,2}\/|https?:)[^"'\s]{1,2000})["']/g;

export const isHtml = ({ headers }: Response): boolean =>
  /^(text\/html|application\/xhtml)/i.test(headers.get("content-type") ?? "") &&
  !/^attachment/i.test(headers.get("content-disposition") ?? "");

const resolved = (urls: string[], base: string): string[] =>
  urls
    .filter((url) => !url.startsWith("#"))
    .map((url) => withoutHash(safely(() => new URL(url, base).href) ?? ""))
    .filter((url) => url.startsWith("http"));

/** `type` is a media type, or that of a script tag. */
export function importsIn(text: string, type: string, base: string): string[] {
  if (type === "importmap") {
    const urls = safely(() => Object.values(JSON.parse(text).imports).map(String)) ?? [];
    return resolved(urls, base).filter((url) => !url.endsWith("/"));
  }
  return resolved(
    [...text.matchAll(type.includes("css") ? CSS_URL : IMPORT)].map(([, url = ""]) => url),
    base,
  );
}

/** Without images: a request for one may count a view, or renew a captcha. */
export function filesIn(html: string, url: string): string[] {
  const files: string[][] = [];
  let base = url;
  let inline: { type: string; text: string } | undefined;
  new Parser({
    onopentag(tag, { src, href, rel = "", type = "" }): void {
      if (tag === "base" && href) base = resolved([href], url)[0] ?? url;
      else if (tag === "link" && href && /stylesheet|modulepreload/i.test(rel)) files.push(resolved([href], base));
      else if (tag === "script" && src) files.push(resolved([src], base));
      else if (tag === "script" && /^(module|importmap)$/.test(type)) inline = { type, text: "" };
      else if (tag === "style") inline = { type: "css", text: "" };
    },
    ontext(text): void {
      if (inline) inline.text += text;
    },
    onclosetag(): void {
      if (inline) files.push(importsIn(inline.text, inline.type, base));
      inline = undefined;
    },
  }).end(html);
  return files.flat();
}
