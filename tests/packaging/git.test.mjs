// The repository as a git dependency of npm and of Cargo, with the commands that README.md and docs/rust.md give, and its tarball.
import assert from "node:assert/strict";
import { appendFile, cp, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { read } from "../js/support/code-blocks.mjs";
import { ROOT } from "../js/support/paths.mjs";
import { ANSWER, host, open, outputOf } from "./support/browser.mjs";
import { submitOffline } from "./support/offline-form.mjs";
import { BINDGEN, copy, filesIn, packed, run, VITE } from "./support/project.mjs";

// Outside the repository, so that nothing is found in a parent folder.
const scratch = await mkdtemp(join(tmpdir(), "pocket-broker-git-"));
after(() => rm(scratch, { recursive: true, force: true }));

// A commit of the working tree, so that the test sees changes that are not committed yet.
const repository = join(scratch, "pocket-broker.git");
await run(
  ROOT,
  `
  set -e
  git init --quiet --bare "${repository}"
  export GIT_DIR="${repository}" GIT_WORK_TREE=.
  git add --all
  git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit --quiet --message "Working tree"
`,
);

const fixture = (name) => read(`tests/packaging/fixtures/git/${name}`).replace("/path/to/pocket-broker", repository);

async function sagaWaitsOverReload(t, url) {
  const page = await open(t, url);
  assert.equal(await outputOf(page), "waiting");
  await page.reload();
  assert.equal(await outputOf(page), "5100");
}

async function bundledSagaRuns(t, app) {
  await writeFile(join(app, "main.js"), fixture("saga.js"));
  await cp(join(ROOT, "tests/packaging/fixtures/app/index.html"), join(app, "index.html"));
  await run(app, `"${VITE[8]}" build`);
  await sagaWaitsOverReload(t, await host(t, join(app, "dist")));
}

test("an install from the tarball runs a saga that waits", async (t) => {
  const app = await mkdtemp(join(scratch, "app-"));
  await run(app, `npm install "${(await packed()).tarball}"`);
  await bundledSagaRuns(t, app);
});

test("an install from git has the layout of the tarball, and runs a saga that waits and the example form", async (t) => {
  const app = await mkdtemp(join(scratch, "app-"));
  // Deployments set NODE_ENV=production, under which npm leaves out the tools of the build unless it is told otherwise.
  await run(app, `export NODE_ENV=production; ${fixture("install.sh")}`);
  assert.deepEqual(await filesIn(join(app, "node_modules/pocket-broker")), await filesIn((await packed()).root));

  await bundledSagaRuns(t, app);

  const form = await copy("../../examples/offline-form");
  await cp(join(app, "node_modules"), join(form, "node_modules"), { recursive: true });
  await run(form, `tsc && "${VITE[8]}" build`);
  await submitOffline(t, form, "preview");
});

test("Cargo builds examples/rust-app with the crate from git, and it runs a conversation and a saga that waits", async (t) => {
  const app = join(scratch, "rust-app");
  await cp(await copy("../../examples/rust-app"), app, { recursive: true });
  await appendFile(join(app, "src/lib.rs"), "\nmod saga;\n");
  await writeFile(join(app, "src/saga.rs"), fixture("saga.rs"));
  await writeFile(join(app, "saga.html"), fixture("saga.html"));
  await writeFile(join(app, "Cargo.toml"), fixture("Cargo.toml"));
  // The lock file pins wasm-bindgen to the version of pkg/bindgen.
  await writeFile(join(app, "Cargo.lock"), read("Cargo.lock"));
  await run(
    app,
    `
    set -e
    cargo build --target wasm32-unknown-unknown --target-dir target
    ${BINDGEN} target/wasm32-unknown-unknown/debug/rust_app.wasm dist
  `,
  );
  assert.match(
    await readFile(join(app, "Cargo.lock"), "utf8"),
    /^name = "pocket-broker"\nversion = .*\nsource = "git\+file:/m,
  );
  const url = await host(t, app);
  assert.equal(await outputOf(await open(t, url)), ANSWER);
  await sagaWaitsOverReload(t, `${url}saga.html`);
});
