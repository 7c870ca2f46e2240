/** The site's build checks the links of its pages. These pages are not on the site, and some numbered rules are only a link. Needs no browser. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { read } from "../support/code-blocks.mjs";
import { ROOT } from "../support/paths.mjs";

/** @type {(page: string) => string[]} */
const anchorsOf = (page) =>
  [...read(page).matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );

/** @type {(page: string, link: string) => boolean} */
function isDead(page, link) {
  const [path, anchor] = link.split("#");
  const target = path === "" ? page : join(dirname(page), path);
  return !existsSync(join(ROOT, target)) || (anchor !== undefined && !anchorsOf(target).includes(anchor));
}

const PAGES = [
  ".github/RELEASING.md",
  "bench/README.md",
  "examples/nats/README.md",
  "pkg/src/README.md",
  "site/README.md",
  "src/README.md",
  "tests/README.md",
  "tests/bug-reports.md",
  "tests/conformance/behaviours.md",
  "tests/js/simulation/README.md",
  "tests/simulation/README.md",
];

for (const page of PAGES) {
  test(`every link of ${page} leads to a file and a heading that exist`, () => {
    const links = [...read(page).matchAll(/\]\((?![a-z]+:)([^\s)]+)\)/g)].map(([, link]) => link);
    assert.ok(links.length > 0);
    assert.deepEqual(
      links.filter((link) => isDead(page, link)),
      [],
    );
  });
}
