// Assembles what VitePress reads: the repository's pages at their own paths, and the other files that they link to.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("..", import.meta.url));
export const CONTENT = join(ROOT, "site/content");
export const OUTPUT = join(ROOT, "site/dist");

const INDEX = "docs/README.md";

const read = (path) => readFileSync(join(ROOT, path), "utf8");

/** The index's table of pages, which is also the site's navigation: `[{ text, items: [{ text, link }] }]`. */
export function navigation() {
  return [...read(INDEX).matchAll(/^\| (.+?) \| (\[.*) \|$/gm)].map(([, text, links]) => ({
    text,
    items: [...links.matchAll(/\[(.+?)\]\((.+?)\)/g)].map(([, title, path]) => ({ text: title, link: join("/docs", path) })),
  }));
}

/** Publishes a file that is not a page as plain text, and gives its address. A folder stands for its README. */
function publishSource(path) {
  const file = statSync(join(ROOT, path)).isDirectory() ? join(path, "README.md") : path;
  // Servers hide names that begin with a dot.
  const address = `/source/${file}.txt`.replaceAll("/.", "/");
  cpSync(join(ROOT, file), join(CONTENT, "public", address));
  return address;
}

/** Copies the pages. Throws if one is missing from the navigation or links to a file that does not exist. */
export function copyPages() {
  const pages = ["README.md", INDEX, ...navigation().flatMap(({ items }) => items.map(({ link }) => link.slice(1)))];
  const unlisted = readdirSync(join(ROOT, "docs"), { recursive: true }).filter((name) => name.endsWith(".md") && !pages.includes(`docs/${name}`));
  if (unlisted.length > 0) throw new Error(`Add to the table of pages in ${INDEX}: ${unlisted.join(", ")}`);
  cpSync(join(ROOT, "docs"), join(CONTENT, "docs"), { recursive: true });
  cpSync(join(ROOT, "www/icon.svg"), join(CONTENT, "public/icon.svg"));
  for (const page of pages) {
    // Code is matched first, so that nothing in it is taken for a link.
    const text = read(page).replace(/^```.*?^```|`[^`\n]+`|\]\((?![a-z]+:)([^\s)#]+)/gms, (match, link) => {
      if (link === undefined) return match;
      const target = join(dirname(page), link);
      if (!existsSync(join(ROOT, target))) throw new Error(`${page}: dead link to ${link}`);
      if (target === "README.md") return "](/";
      return target.startsWith("docs/") || pages.includes(target) ? match : `](${publishSource(target)}`;
    });
    const copy = join(CONTENT, page === "README.md" ? "index.md" : page);
    mkdirSync(dirname(copy), { recursive: true });
    writeFileSync(copy, text);
  }
}
