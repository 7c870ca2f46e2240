// Tells the messages that this release of the application knows from those that only another one does.
import { type Message, SystemMessage } from "../types/messages.js";
import type { RawDefinitions } from "../wasm/raw.js";

/** The contracts and services that one broker was given. */
export class OwnContracts {
  /** By contract. */
  readonly #types = new Map<string, string[]>();
  /** By service. Another context may have defined these contracts. */
  readonly #accepted = new Map<string, string[]>();

  add({ contracts, services }: RawDefinitions): void {
    for (const [name, entries] of contracts) {
      const known = this.#types.get(name) ?? Object.values(SystemMessage);
      this.#types.set(name, [...new Set([...known, ...entries.map(([type]) => type)])]);
    }
    for (const [name, options] of services) {
      if (!this.#accepted.has(name)) this.#accepted.set(name, ["DEFAULT"]);
      this.accept(name, options.contracts);
    }
  }

  accept(service: string, contracts: readonly string[] = []): void {
    const known = this.#accepted.get(service);
    if (known !== undefined) this.#accepted.set(service, [...new Set([...known, ...contracts])]);
  }

  leavesOut({ serviceName, serviceContractName: contract, messageTypeName }: Message): boolean {
    const types = this.#types.get(contract);
    if (types !== undefined) return !types.includes(messageTypeName);
    return this.#types.size > 0 && this.#accepted.get(serviceName)?.includes(contract) === false;
  }
}
