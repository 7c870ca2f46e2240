/** A random UUID. Pages on plain HTTP have no `crypto.randomUUID`. */
export function uuid(): string {
  // Each 0 becomes any digit, and the 8 one of 8 to b.
  return (
    crypto.randomUUID?.() ??
    "00000000-0000-4000-8000-000000000000".replace(/[08]/g, (digit: string): string =>
      (+digit | ((crypto.getRandomValues(new Uint8Array(1))[0] as number) & (+digit ? 3 : 15))).toString(16),
    )
  );
}
