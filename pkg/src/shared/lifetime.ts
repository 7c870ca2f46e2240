// An envelope's `lifetime` is the time that its conversation has left, so a transport that delays it must subtract the delay.

/** The envelope as it is `ms` milliseconds later. It may be anything: the broker validates it. */
export function aged<T>(envelope: T, ms: number): T {
  const { lifetime } = Object(envelope) as { lifetime?: unknown };
  if (typeof lifetime !== "number" || lifetime <= 0 || !(ms >= 1)) return envelope;
  return { ...envelope, lifetime: Math.max(0, lifetime - Math.floor(ms)) };
}
