// The generated references: TypeDoc as pages of the site, and rustdoc as a site of its own below /rust/.
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { Application } from "typedoc";
import { SOURCES } from "../pkg/sources.mjs";
import { CONTENT, OUTPUT, ROOT } from "./content.mjs";

const RUSTDOC = resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target", "wasm32-unknown-unknown/doc");

/** The package's entries that have types of their own. The classic script only repeats others. */
export const ENTRIES = Object.entries(SOURCES)
  .filter(([path]) => path !== "./classic")
  .map(([path, module]) => ({ name: path.replace(".", "pocket-broker"), module }));

/** Writes a page for each export. A {@link} that leads nowhere is an error. */
export async function writeTypeDoc() {
  const typedoc = await Application.bootstrapWithPlugins({
    plugin: ["typedoc-plugin-markdown"],
    name: "TypeScript API",
    entryPoints: ENTRIES.map(({ module }) => join(ROOT, `pkg/src/${module}.ts`)),
    tsconfig: join(ROOT, "pkg/tsconfig.json"),
    out: join(CONTENT, "api"),
    entryFileName: "index",
    readme: "none",
    logLevel: "Warn",
    skipErrorChecking: true, // `make build` has done it.
    validation: { notExported: false },
    disableSources: true,
    excludeExternals: true,
    hidePageHeader: true,
    sanitizeComments: true,
    useCodeBlocks: true,
    parametersFormat: "table",
    typeDeclarationFormat: "table",
    indexFormat: "table",
    useFirstParagraphOfCommentAsSummary: true,
    groupOrder: ["Functions", "Classes", "Variables", "Interfaces", "*"],
  });
  const project = await typedoc.convert();
  for (const { name, module } of ENTRIES) project.children.find((child) => child.name === module.replace(/\/index$/, "")).name = name;
  typedoc.validate(project);
  await typedoc.generateOutputs(project);
  if (typedoc.logger.hasErrors() || typedoc.logger.hasWarnings()) throw new Error("TypeDoc reported the problems above.");
}

/**
 * A page of rustdoc's without what axe objects to: links inside a toggle, toggles without a name, code that only a mouse can scroll,
 * and terms without a definition.
 */
const accessible = (html) => html
  .replace("</head>", '<link rel="stylesheet" href="/rust/contrast.css">$&')
  .replace(/(<details class="toggle[^>]*>)<summary>(.*?)<\/summary>/gs, '$2$1<summary class="hideme"><span>Show details</span></summary>')
  .replace(/<summary class="hideme"><span>([^<]*)/g, '<summary class="hideme" aria-label="$1"><span>$1')
  .replace(/<dl class="item-table reexports">.*?<\/dl>/gs, (list) => list.replace(/(<\/?)dl\b/g, "$1ul").replace(/(<\/?)dt\b/g, "$1li"))
  .replaceAll("<pre ", '<pre tabindex="0" ');

/** Copies what `cargo doc` has written. */
export function copyRustdoc() {
  const folder = join(OUTPUT, "rust");
  cpSync(RUSTDOC, folder, { recursive: true });
  cpSync(join(ROOT, "site/rustdoc.css"), join(folder, "contrast.css"));
  for (const name of readdirSync(folder, { recursive: true })) {
    if (name.endsWith(".html")) writeFileSync(join(folder, name), accessible(readFileSync(join(folder, name), "utf8")));
  }
}

function typeDocAddress(name, member) {
  const page = readdirSync(join(CONTENT, "api"), { recursive: true }).find((path) => basename(path) === `${name}.md`);
  return page && `/api/${page}${member ? `#${member.toLowerCase()}` : ""}`;
}

function rustdocAddress(name, member) {
  const pages = readdirSync(RUSTDOC, { recursive: true }).filter((path) => path.startsWith("pocket_broker/") && path.endsWith(`.${name}.html`));
  // A name that is also exported elsewhere has a page that only redirects.
  const id = member ? new RegExp(`id="(\\w+\\.${member})"`) : /id="(main-content)"/;
  for (const page of pages) {
    const anchor = id.exec(readFileSync(join(RUSTDOC, page), "utf8"))?.[1];
    if (anchor) return `/rust/${page}#${anchor}`;
  }
}

/** The address of the generated page for a link whose text is `Name`, `Name.member` or `Name::member`, if there is one. */
export function referenceOf(text, source) {
  const [, name, member] = /^`(\w+)(?:(?:\.|::)(\w+))?`$/.exec(text) ?? [];
  if (name === undefined) return undefined;
  return source.endsWith(".rs") ? rustdocAddress(name, member) : typeDocAddress(name, member);
}
