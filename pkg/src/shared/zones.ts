// Angular with zone.js is stable only while no timer or request is pending in its zone, and detects changes whenever code has run there.
// So background work runs `outsideAngular`, and the application's callbacks return by `keepZone`. Without zone.js, both do nothing.

interface Zone {
  readonly parent: Zone;
  /** A property of this zone or of one around it. */
  get(key: string): unknown;
  run<T>(work: () => T): T;
}

/** The current zone, if it is Angular's or inside it. zone.js may load later than this module, and another library may own the name. */
function angularZone(): Zone | undefined {
  const zone = (globalThis as { Zone?: { current?: Zone } }).Zone?.current;
  return zone?.get?.("isAngularZone") ? zone : undefined;
}

/** Like `NgZone.runOutsideAngular`. It does not go up to the root zone, which would escape `fakeAsync`. */
export function outsideAngular<T>(work: () => T): T {
  const zone = angularZone();
  return zone ? zone.parent.run(() => outsideAngular(work)) : work();
}

/** Binds a function to the current zone, if that is Angular's. Unlike `Zone.wrap`, it leaves exceptions to the caller. */
export function keepZone<A extends unknown[], R>(callback: (...values: A) => R): (...values: A) => R {
  const zone = angularZone();
  return zone ? (...values) => zone.run(() => callback(...values)) : callback;
}
