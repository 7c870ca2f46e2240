// VitePress checks links between pages. This also checks anchors, the navigation and links to other files, in what was built.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** The pages that VitePress has built into a folder, as paths within it. */
export const builtPages = (folder) => readdirSync(folder, { recursive: true }).filter((name) => name.endsWith(".html") && !name.startsWith("rust/"));

/** One line for each link within the site whose file or anchor does not exist. */
export function deadLinks(folder) {
  const texts = new Map(builtPages(folder).map((page) => [page, readFileSync(join(folder, page), "utf8")]));
  const textOf = (path) => texts.get(path) ?? readFileSync(join(folder, path), "utf8");
  return [...texts].flatMap(([page, html]) => [...html.matchAll(/<a [^>]*?href="(?![a-z]+:)([^"]+)"/g)].flatMap(([, link]) => {
    const { pathname, hash } = new URL(link, `file:///${page}`);
    const target = decodeURIComponent(pathname).replace(/\/$/, "/index.html").slice(1);
    const exists = existsSync(join(folder, target)) && (!hash || textOf(target).includes(` id="${decodeURIComponent(hash.slice(1))}"`));
    return exists ? [] : [`${page}: ${link}`];
  }));
}
