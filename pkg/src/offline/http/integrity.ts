// Subresource Integrity, for the `integrity` of a request.

/** Pages on plain HTTP can't compute a digest. */
export const canCheckIntegrity = (): boolean => globalThis.crypto?.subtle !== undefined;

/** Only the strongest algorithm counts, and a value without a known one allows any body. Leaves the response unread. */
export async function hasIntegrity(response: Response, integrity: string): Promise<boolean> {
  const hashes = [...integrity.matchAll(/(?:^|\s)sha-?(256|384|512)-([\w+/-]+)/gi)];
  if (hashes.length === 0) return true;
  const bits = Math.max(...hashes.map(([, length]) => Number(length)));
  const digest = await crypto.subtle.digest(`SHA-${bits}`, await response.clone().arrayBuffer());
  const actual = btoa(String.fromCharCode(...new Uint8Array(digest))).replaceAll("=", "");
  return hashes.some(([, , expected]) => expected?.replaceAll("-", "+").replaceAll("_", "/") === actual);
}
