// Runs nats-server with nats-server.conf, and creates the streams.
import { spawn, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { jetstreamManager } from "@nats-io/jetstream";
import { connect, jwtAuthenticator } from "@nats-io/transport-node";
import { accountsConfig, issueUser } from "./keys.js";
import { streamSettings } from "./streams.js";

/** @import { ChildProcess, ChildProcessWithoutNullStreams } from "node:child_process" */
/** @import { Keys } from "./keys.js" */

const NAMED = process.env.NATS_SERVER || "nats-server";
// The server runs in another folder, so a relative path must be resolved here.
const PROGRAM = NAMED.includes("/") ? resolve(NAMED) : NAMED;
// Debian installs it outside an ordinary user's PATH.
const ENV = { ...process.env, PATH: `${process.env.PATH}${delimiter}/usr/sbin` };

/** @type {() => string} */
function readConfig() {
  const version = spawnSync(PROGRAM, ["-v"], { env: ENV, encoding: "utf8" }).stdout;
  if (!version)
    throw new Error(`${PROGRAM} was not found. Install nats-server 2.9 or later, or set NATS_SERVER to its path.`);
  const config = readFileSync(new URL("nats-server.conf", import.meta.url), "utf8");
  return / v?2\.9\./.test(version) ? config.replace(/^ *sync_interval:.*\n/m, "") : config;
}

/**
 * Resolves with the server's addresses once it is ready. Passes its errors on to the terminal.
 * @type {(child: ChildProcessWithoutNullStreams) => Promise<{ tcp: string, websocket: string }>}
 */
function whenReady(child) {
  const addresses = { tcp: "", websocket: "" };
  return new Promise((ready, failed) => {
    child.once("close", () => failed(new Error("nats-server did not start.")));
    createInterface(child.stderr).on("line", (line) => {
      if (!line.includes("[INF]")) console.error(line);
      addresses.tcp ||= line.match(/Listening for client connections on (\S+)/)?.[1] ?? "";
      addresses.websocket ||= line.match(/Listening for websocket clients on (\S+)/)?.[1] ?? "";
      if (line.includes("Server is ready")) ready(addresses);
    });
  });
}

/** @type {(servers: string, keys: Keys) => Promise<void>} */
async function createStreams(servers, { shop }) {
  const { jwt, seed } = await issueUser(shop, "set-up", 60);
  const connection = await connect({ servers, authenticator: jwtAuthenticator(jwt, Buffer.from(seed)) });
  const { streams } = await jetstreamManager(connection);
  const existing = await streams.names().next();
  for (const settings of streamSettings(1)) if (!existing.includes(settings.name)) await streams.add(settings);
  await connection.close();
}

/**
 * Starts a server that ends with this process. `port` is that of its WebSocket, and 0 picks a free one.
 * @param {{ folder: string, keys: Keys, port: number, origins: string[] }} options
 * @returns {Promise<{ child: ChildProcess, websocket: string }>}
 */
export async function startNats({ folder, keys, port, origins }) {
  writeFileSync(join(folder, "nats-server.conf"), readConfig());
  writeFileSync(join(folder, "accounts.conf"), await accountsConfig(keys));
  const env = { ...ENV, WEBSOCKET_PORT: String(port || -1), PAGE_ORIGINS: JSON.stringify(origins) };
  const child = spawn(PROGRAM, ["-c", "nats-server.conf"], { cwd: folder, env });
  process.once("exit", () => child.kill("SIGINT"));
  const { tcp, websocket } = await whenReady(child);
  await createStreams(tcp, keys);
  return { child, websocket };
}
