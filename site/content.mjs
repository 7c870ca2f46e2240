// Assembles what VitePress reads: the repository's pages at their own paths, and the other files that they link to.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("..", import.meta.url));
export const CONTENT = join(ROOT, "site/content");
export const OUTPUT = join(ROOT, "site/dist");
/** How to serve the site. The server would otherwise answer /pkg/ and /bench/ from the repository. */
export const MOUNTS = { "/": OUTPUT, "/pkg/": join(OUTPUT, "pkg"), "/bench/": join(OUTPUT, "bench") };

const INDEX = "docs/README.md";
/** Code is matched first, so that nothing in it is taken for a link. A link's groups are its text, its path and its anchor. */
const CODE_OR_LINK = /^ *```.*?^ *```|`[^`\n]+`|\[((?:`[^`\n]+`|[^[\]`])*)\]\((?![a-z]+:)([^\s)#]+)(#[^\s)]*)?\)/gms;

const read = (path) => readFileSync(join(ROOT, path), "utf8");

/** The index's table of pages, which is also the site's navigation: `[{ text, items: [{ text, link }] }]`. */
export function navigation() {
  const [table] = read(INDEX).split("\n## ");
  return [...table.matchAll(/^\| (.+?) \| (\[.*) \|$/gm)].map(([, text, links]) => ({
    text,
    items: [...links.matchAll(/\[(.+?)\]\((.+?)\)/g)].map(([, title, path]) => ({ text: title, link: join("/docs", path) })),
  }));
}

/** Publishes a file that is not a page as plain text, and gives its address. */
function publishSource(file) {
  // Servers hide names that begin with a dot.
  const address = `/source/${file}.txt`.replaceAll("/.", "/");
  cpSync(join(ROOT, file), join(CONTENT, "public", address));
  return address;
}

/** A page's address. Servers hide names that begin with a dot. */
const addressOf = (page) => (page === "README.md" ? "/index.md" : `/${page}`.replaceAll("/.", "/"));

/**
 * Copies the manual, and every Markdown file that can be reached from it. `referenceOf` gives the address of a name in a source file.
 * Throws if a page of docs/ is missing from the navigation, or if a link leads nowhere.
 */
export function copyPages(referenceOf) {
  const pages = new Set(["README.md", INDEX, ...navigation().flatMap(({ items }) => items.map(({ link }) => link.slice(1)))]);
  const unlisted = readdirSync(join(ROOT, "docs"), { recursive: true }).filter((name) => name.endsWith(".md") && !pages.has(`docs/${name}`));
  if (unlisted.length > 0) throw new Error(`Add to the table of pages in ${INDEX}: ${unlisted.join(", ")}`);
  cpSync(join(ROOT, "www/icon.svg"), join(CONTENT, "public/icon.svg"));
  const problems = [];

  function rewrite(page, link, text, path, anchor = "") {
    let target = join(dirname(page), path);
    if (existsSync(join(ROOT, target)) && statSync(join(ROOT, target)).isDirectory()) target = join(target, "README.md");
    if (!existsSync(join(ROOT, target))) {
      problems.push(`${page}: dead link to ${path}`);
      return link;
    }
    if (target.endsWith(".md")) {
      pages.add(target);
      return `[${text}](${addressOf(target)}${anchor})`;
    }
    if (target.endsWith(".png")) {
      cpSync(join(ROOT, target), join(CONTENT, target));
      return link;
    }
    if (/^(pkg\/)?src\//.test(target)) {
      const reference = referenceOf(text, target);
      // With a target, the router leaves the link to the browser.
      if (reference?.startsWith("/rust/")) return `<a href="${reference}" target="_self">${text}</a>`;
      if (reference) return `[${text}](${reference})`;
      if (page.startsWith("docs/")) problems.push(`${page}: ${link} names nothing in the API references`);
    }
    return `[${text}](${publishSource(target)}${anchor})`;
  }

  // The loop also visits the pages that `rewrite` adds.
  for (const page of pages) {
    const text = read(page).replace(CODE_OR_LINK, (match, label, path, anchor) => (path === undefined ? match : rewrite(page, match, label, path, anchor)));
    const copy = join(CONTENT, addressOf(page));
    mkdirSync(dirname(copy), { recursive: true });
    writeFileSync(copy, text);
  }
  if (problems.length > 0) throw new Error(problems.join("\n"));
}
