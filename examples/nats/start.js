// Builds the pages, and starts nats-server and one web server for the pages and the credentials. README.md lists the variables.
import { mkdirSync } from "node:fs";
import { build, preview } from "vite";
import { credentialsService } from "./server/credentials.js";
import { loadKeys } from "./server/keys.js";
import { startNats } from "./server/nats.js";

/** @import { ChildProcess } from "node:child_process" */
/** @import { Connect } from "vite" */

/** @type {ChildProcess | undefined} */
let nats;
/** @type {ReturnType<typeof credentialsService>} */
let credentials = async () => ({ status: 503, body: { message: "NATS is starting." } });

/** @type {(message: string) => never} */
function fail(message) {
  console.error(message);
  process.exit(1);
}

/** @type {(name: string, fallback: number, min: number, max: number) => number} */
function setting(name, fallback, min, max) {
  const value = Number(process.env[name] || fallback);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  fail(`${name} must be a whole number from ${min} to ${max}.`);
}

/** @type {Connect.NextHandleFunction} */
function answer(request, response, next) {
  credentials(request).then(({ status, body }) => {
    response.writeHead(status, { "Content-Type": "application/json", "Cache-Control": "no-store" });
    response.end(JSON.stringify(body));
  }, next);
}

async function main() {
  const port = setting("PORT", 8084, 0, 65_534);
  const seconds = setting("CREDENTIALS_SECONDS", 3600, 1, 86_400);
  const folder = process.env.DATA || "data";
  mkdirSync(folder, { recursive: true, mode: 0o700 });

  await build();
  const web = await preview({
    // The browser's storage belongs to the port, so a restart must not pick another.
    preview: { host: "127.0.0.1", port, strictPort: true, cors: false },
    plugins: [
      {
        name: "credentials",
        configurePreviewServer: (server) => void server.middlewares.use("/api/credentials", answer),
      },
    ],
  });
  const { origin } = new URL(web.resolvedUrls?.local[0] ?? "");

  const keys = loadKeys(folder);
  const origins = [origin, origin.replace("127.0.0.1", "localhost")];
  const { child, websocket } = await startNats({ folder, keys, port: port && port + 1, origins });
  nats = child.once("exit", (code) => (code === 0 ? process.exit(0) : fail("nats-server has stopped.")));
  credentials = credentialsService({ folder, shop: keys.shop, seconds, server: websocket });
  console.log(`Customer: ${origin}/\nKitchen:  ${origin}/kitchen.html`);
}

// This process ends after nats-server, so that the next start finds the port and the folder free.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => nats?.kill("SIGINT") || process.exit(0));
main().catch((error) => fail(error.message));
