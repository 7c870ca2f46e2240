// A repository for tests that must not change the real one.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "./paths.mjs";

/**
 * Commits a copy of the working tree, without ignored files, in a folder that is removed after the test.
 * @param {Pick<import("node:test").TestContext, "after">} t
 * @returns {{folder: string, run: (command: string) => string}} `run` returns the output of a shell command in that folder, and throws if it fails
 */
export function cleanCheckout(t) {
  const folder = mkdtempSync(join(tmpdir(), "pocket-broker-checkout-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const files = execFileSync("git", ["ls-files", "-z", "--cached", "--others", "--exclude-standard"], {
    cwd: ROOT,
    encoding: "utf8",
  }).split("\0");
  for (const file of files)
    if (file !== "" && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(folder, file));

  // In a git hook, GIT_DIR and GIT_INDEX_FILE name the real repository. MAKEFLAGS has the options of the make that runs the test.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(GIT_|MAKEFLAGS$)/.test(name)));
  /** @type {(command: string) => string} */
  const run = (command) =>
    execFileSync("bash", ["-ec", command], { cwd: folder, env, encoding: "utf8", stdio: "pipe" });
  // --force keeps a file tracked that the real repository tracks in spite of .gitignore.
  run(`
    git init --quiet
    git add --all --force
    git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit --quiet --message "Working tree"
  `);
  return { folder, run };
}
