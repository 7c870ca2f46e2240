// The keys and JWTs with which nats-server authenticates its users. In production, nsc makes and keeps all but the users'.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  createAccount,
  createOperator,
  createUser,
  encodeAccount,
  encodeOperator,
  encodeUser,
  fromSeed,
} from "@nats-io/jwt";

/** @import { KeyPair, Permissions } from "@nats-io/jwt" */
/** @typedef {{ operator: KeyPair, system: KeyPair, shop: KeyPair }} Keys */

/**
 * Creates the keys on the first start. The streams belong to the key `shop`, and are lost with it.
 * @type {(folder: string) => Keys}
 */
export function loadKeys(folder) {
  const file = join(folder, "seeds");
  if (!existsSync(file)) {
    const seeds = [createOperator(), createAccount(), createAccount()].map((key) => Buffer.from(key.getSeed()));
    writeFileSync(file, seeds.join("\n"), { mode: 0o600, flush: true });
  }
  const [operator, system, shop] = readFileSync(file, "utf8")
    .split("\n")
    .map((seed) => fromSeed(Buffer.from(seed)));
  return { operator, system, shop };
}

/**
 * The lines of the server's configuration that make it accept the users that `shop` has signed.
 * @type {(keys: Keys) => Promise<string>}
 */
export async function accountsConfig({ operator, system, shop }) {
  // A limit that is left out is 0, and -1 is no limit.
  const limits = { conn: -1, subs: -1, data: -1, payload: -1, disk_storage: -1, streams: -1, consumer: -1 };
  return `operator: "${await encodeOperator("example", operator)}"
system_account: ${system.getPublicKey()}
resolver: MEMORY
resolver_preload {
  ${system.getPublicKey()}: "${await encodeAccount("system", system, {}, { signer: operator })}"
  ${shop.getPublicKey()}: "${await encodeAccount("shop", shop, { limits }, { signer: operator })}"
}
`;
}

/**
 * Makes a NATS user that is valid for `seconds`. Without permissions, it may do everything.
 * @type {(shop: KeyPair, name: string, seconds: number, permissions?: Permissions) => Promise<{ jwt: string, seed: string }>}
 */
export async function issueUser(shop, name, seconds, permissions) {
  const user = createUser();
  const jwt = await encodeUser(name, user, shop, permissions, { exp: Math.ceil(Date.now() / 1000) + seconds });
  return { jwt, seed: Buffer.from(user.getSeed()).toString() };
}
