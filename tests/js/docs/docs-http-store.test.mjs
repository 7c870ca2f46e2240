/** examples/http-store, by the commands of its README. Needs no browser. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { blocks, read } from "../support/code-blocks.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";

const EXAMPLE = "examples/http-store";

test("the demo's second broker gets the first one's message, and the program ends", async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), "pocket-broker-http-store-"));
  const cwd = join(root.path, EXAMPLE);
  cpSync(join(ROOT, EXAMPLE), cwd, { recursive: true, filter: (path) => !path.endsWith("node_modules") });
  cpSync(await packedPackage(), join(root.path, "pkg"), { recursive: true });
  const { code } = blocks(read(`${EXAMPLE}/README.md`)).find(({ marker }) => marker.startsWith("starts: "));
  const env = { ...process.env, npm_config_audit: "false" };
  const { stdout } = await promisify(execFile)("bash", ["-ec", code], { cwd, env, timeout: 120_000 });
  assert.match(stdout, /Your soup is ready\./);
});
