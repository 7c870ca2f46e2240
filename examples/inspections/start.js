// Starts Django, builds the app, and serves both at one address. PORT picks the port (0: a free one).
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { build, preview } from "vite";

const DEFAULT_PORT = 8082;

/** @type {(message: string) => never} */
function fail(message) {
  console.error(message);
  process.exit(1);
}

/** Resolves with Django's address. Django ends with this process, which closes its input. */
async function startDjango() {
  const python = process.env.PYTHON || (existsSync(".venv/bin/python") ? ".venv/bin/python" : "python3");
  if (spawnSync(python, ["-c", "import django, rest_framework"]).status !== 0) {
    fail(`${python} is missing, or lacks Django or Django REST Framework. With Python 3.10 or newer, run:
  python3 -m venv .venv && .venv/bin/pip install -r server/requirements.txt`);
  }
  // Detached, so that Ctrl-C reaches only this process and Python prints no traceback.
  const django = spawn(python, ["server/demo.py"], { stdio: ["pipe", "pipe", "inherit"], detached: true });
  django.on("exit", () => fail("Django has stopped."));
  const [address] = await once(createInterface(django.stdout), "line");
  return address;
}

async function main() {
  const { PORT } = process.env;
  if (PORT && !(/^\d+$/.test(PORT) && Number(PORT) <= 65_535)) fail(`PORT=${PORT} is not a port.`);
  const [target] = await Promise.all([startDjango(), build({ logLevel: "warn" })]);
  const server = await preview({
    preview: {
      host: "127.0.0.1",
      port: Number(PORT || DEFAULT_PORT),
      strictPort: Boolean(PORT),
      // Django's CSRF check compares Origin with Host, so Host must stay the browser's.
      proxy: { "/api": { target, changeOrigin: false } },
    },
  });
  console.log(`Open ${server.resolvedUrls.local[0]} and sign in as inspector or supervisor. The password is the name.`);
}

process.once("SIGINT", () => process.exit(0));
main().catch((error) => fail(error.message));
