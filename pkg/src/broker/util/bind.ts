/**
 * Binds an object's methods and getters to it, so that they work when the application keeps it in a reactive proxy. Through a proxy,
 * `this` has no private fields and is no EventTarget.
 */
export function bindMembers(object: object): void {
  for (
    let owner = Object.getPrototypeOf(object);
    Object.getPrototypeOf(owner) !== null;
    owner = Object.getPrototypeOf(owner)
  ) {
    for (const key of Reflect.ownKeys(owner)) {
      if (key === "constructor" || Object.hasOwn(object, key)) continue;
      const { get, value } = Object.getOwnPropertyDescriptor(owner, key) as PropertyDescriptor;
      if (get !== undefined) Object.defineProperty(object, key, { get: get.bind(object), configurable: true });
      else if (typeof value === "function")
        Object.defineProperty(object, key, { value: value.bind(object), configurable: true, writable: true });
    }
  }
}
