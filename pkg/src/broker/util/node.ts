/** The parts of Node's modules that the package uses in an application's unit tests. */
interface Modules {
  fs: { readFileSync(path: string): Uint8Array };
  url: { fileURLToPath(url: string): string };
  worker_threads: { MessageChannel: typeof MessageChannel };
}

/** undefined in a browser. An import of `node:fs` would break bundlers. */
export function nodeModule<N extends keyof Modules>(name: N): Modules[N] | undefined {
  return (globalThis as { process?: { getBuiltinModule?(name: N): Modules[N] } }).process?.getBuiltinModule?.(name);
}
