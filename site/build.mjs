// Builds the documentation into site/dist. `make site` runs rustdoc first.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { build } from "vitepress";
import { CONTENT, copyPages, OUTPUT, ROOT } from "./content.mjs";
import { deadLinks } from "./links.mjs";
import { copyRustdoc, referenceOf, writeTypeDoc } from "./reference.mjs";

for (const folder of [CONTENT, OUTPUT]) rmSync(folder, { recursive: true, force: true });
await writeTypeDoc();
copyPages(referenceOf);
await build(join(ROOT, "site"));
copyRustdoc();

const dead = deadLinks(OUTPUT);
if (dead.length > 0) throw new Error(`Dead links:\n${dead.join("\n")}`);
