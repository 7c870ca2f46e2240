/**
 * Whether a listener shows no way to take a value: `() => …`, or a built-in function such as the `resolve` of a promise. Svelte needs a first call
 * at once, but these would mistake it for a change.
 */
export function waitsForChange(listener: (value: never) => void): boolean {
  const source = String(listener);
  // Compilers turn default and rest parameters into `arguments[…]`.
  return /^[^(=]*\((\s|\/\*[^*]*\*\/)*\)/.test(source) && !/^function\b.*\barguments\[/s.test(source);
}
