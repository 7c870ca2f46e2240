// An envelope carries the time that its conversation has left, so whoever holds it must subtract the wait.

/** The envelope as it is `ms` milliseconds later. It may be anything: the broker validates it. */
export function aged<T>(envelope: T, ms: number): T {
  const { lifetime } = Object(envelope) as { lifetime?: unknown };
  if (typeof lifetime !== "number" || lifetime <= 0 || !(ms >= 1)) return envelope;
  return { ...envelope, lifetime: Math.max(0, lifetime - Math.floor(ms)) };
}
