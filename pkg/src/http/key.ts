// The Idempotency-Key header.
import type { RequestSettings } from "./settings.js";

export const KEY_HEADER = "idempotency-key";

/** Sets the header as the option `idempotencyKey` says. */
export function setKey(headers: Headers, key: string, { idempotencyKey }: RequestSettings): void {
  if (idempotencyKey === false) return;
  const value: unknown = idempotencyKey === undefined ? key : idempotencyKey(key);
  if (typeof value !== "string" || value === "")
    throw new TypeError(
      `\`idempotencyKey\` must return a string that is not empty, not ${value === "" ? '""' : typeof value}.`,
    );
  headers.set(KEY_HEADER, value);
}

/** A random UUID. `crypto.randomUUID` is missing on plain http. */
export function newKey(): string {
  const digit = (mask: number): number => (crypto.getRandomValues(new Uint8Array(1))[0] as number) & mask;
  return "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, (place) =>
    (place === "x" ? digit(15) : 8 + digit(3)).toString(16),
  );
}
