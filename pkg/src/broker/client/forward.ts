type Methods<Name extends string> = Record<Name, (...args: never[]) => unknown>;

/**
 * Gives a class those of the named methods that it lacks. Each calls the method of the same name on what `target` returns.
 * Call it for the first instance. At the top level, it would keep bundlers from dropping an unused broker.
 */
export function forward<Self extends object, Name extends string>(
  { prototype }: { prototype: Self },
  names: readonly Name[],
  target: (self: Self) => Methods<Name>,
): void {
  for (const name of names) {
    if (Object.hasOwn(prototype, name)) continue;
    // As a member of a literal, the function has its name in stack traces.
    const method = {
      [name](this: Self, ...args: never[]): unknown {
        return target(this)[name](...args);
      },
    };
    Object.defineProperty(prototype, name, { value: method[name], configurable: true, writable: true });
  }
}
