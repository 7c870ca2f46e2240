// POST /api/credentials/<instanceId> gives a signed-in account the NATS credentials for one of its brokers.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { issueUser } from "./keys.js";
import { permissions } from "./permissions.js";

/** @import { IncomingMessage } from "node:http" */
/** @import { KeyPair } from "@nats-io/jwt" */

/** The demo's accounts, and the services that each may serve. */
const ACCOUNTS = new Map([
  ["customer-1", []],
  ["customer-2", []],
  ["kitchen-1", ["Kitchen"]],
  ["kitchen-2", ["Kitchen"]],
]);
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * A demo sign-in: an account's token is its name. Put your own session check here.
 * @type {(request: IncomingMessage) => string}
 */
const accountOf = (request) => request.headers.authorization?.match(/^Bearer (.+)$/)?.[1] ?? "";

/**
 * @param {object} options
 * @param {string} options.folder where the bindings are kept
 * @param {KeyPair} options.shop signs the credentials
 * @param {number} options.seconds how long they are valid
 * @param {string} options.server the address of NATS
 * @returns {(request: IncomingMessage) => Promise<{ status: number, body: object }>}
 */
export function credentialsService({ folder, shop, seconds, server }) {
  const owners = join(folder, "owners");
  mkdirSync(owners, { recursive: true });

  /**
   * Binds a new id to the account, and returns the id's owner. Nothing is awaited, so two requests cannot both bind it.
   * @type {(id: string, account: string) => string}
   */
  function bind(id, account) {
    const file = join(owners, id);
    if (!existsSync(file)) writeFileSync(file, account, { flush: true });
    return readFileSync(file, "utf8");
  }

  /** @type {(status: number, message: string) => { status: number, body: object }} */
  const refuse = (status, message) => ({ status, body: { message } });

  return async (request) => {
    if (request.method !== "POST") return refuse(405, "Use POST.");
    const id = request.url?.slice(1) ?? "";
    const account = accountOf(request);
    const services = ACCOUNTS.get(account);
    if (!services) return refuse(401, "Sign in first.");
    // The id goes into subjects, where "*" would stand for every broker.
    if (!UUID.test(id)) return refuse(400, "The instance id must be a UUID in lower case.");
    if (bind(id, account) !== account) return refuse(403, "This instance id belongs to another account.");
    const { publish, subscribe } = permissions(id, services);
    const user = await issueUser(shop, id, seconds, { pub: publish, sub: subscribe });
    return { status: 200, body: { server, ...user } };
  };
}
