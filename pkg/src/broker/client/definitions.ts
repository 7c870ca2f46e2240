// The user's definitions, as the lists that the wasm side takes.
import { describe, flag, items, member, milliseconds, oneOf, options, plain, text, whole } from "../../shared/check.js";
import { invalid } from "../../shared/errors.js";
import type { OwnValidation, RawDefinitions, RawPriority, RawQueueOptions, RawService, RawServiceChange, RawValidation } from "../wasm/raw.js";
import type { Consistent } from "../types/consistent.js";
import type { Definitions, StandardSchemaV1 } from "../types/definitions.js";
import type { Core } from "./core.js";
import { bodyKey, markedValidation } from "./validation.js";

/** Returns its argument: checks definitions that stand in a file of their own and keeps their literal types. */
export function defineBroker<const D extends Definitions>(definitions: Consistent<D>): D {
  return definitions as D;
}

export interface Normalised {
  readonly raw: RawDefinitions;
  /** Message type, or the key of a queue → its validation. */
  readonly validators: ReadonlyMap<string, OwnValidation>;
}

/** Keeps what a context's own definitions say, because another release of the application may store other ones. */
export function remember(core: Core, { raw, validators }: Normalised): void {
  for (const [key, own] of validators) core.validators.set(key, own);
  for (const [queue] of raw.queues) if (!core.validators.has(bodyKey(queue))) core.validators.set(bodyKey(queue), "unset");
}

const WORDS = { none: "N", empty: "E", json: "J" } as const;
const ON_OFF = ["on", "off"] as const;

export function normalise(value: unknown): Normalised {
  const validators = new Map<string, OwnValidation>();
  plain(value, "definitions");
  const sections = options(value, "definitions", {
    messageTypes: named((validation, path, name): RawValidation => {
      return validationLetter(validation, path, (own) => validators.set(name, own));
    }),
    contracts: named(named((sentBy, path) => oneOf(sentBy, path, ["initiator", "target", "any"] as const))),
    queues: named((queue, path, name) => queueOptions(queue, path, (own) => validators.set(bodyKey(name), own))),
    services: named(serviceOptions),
    priorities: named(priorityRule),
  });
  const { messageTypes = [], contracts = [], queues = [], services = [], priorities = [] } = sections;
  return { raw: { messageTypes, contracts, queues, services, priorities }, validators };
}

/** Reads an object by its own keys, which are names, in their order. */
function named<T>(read: (value: unknown, path: string, name: string) => T): (value: unknown, path: string) => [string, T][] {
  return (value, path) => {
    const given = plain(value, path);
    return Object.keys(given).map((name) => {
      const at = member(path, name);
      return [text(name, at), read(given[name], at, name)];
    });
  };
}

function validationLetter(value: unknown, path: string, found: (own: OwnValidation) => void): RawValidation {
  const own = ownValidation(value, path);
  found(own);
  return typeof own === "string" ? own : "S";
}

function ownValidation(value: unknown, path: string): Exclude<OwnValidation, "unset"> {
  if (typeof value === "string" && Object.hasOwn(WORDS, value)) return WORDS[value as keyof typeof WORDS];
  // A validator may be a function with properties, as arktype's are.
  const standard = value !== null && (typeof value === "object" || typeof value === "function") ? (value as Partial<StandardSchemaV1>)["~standard"] : undefined;
  if (typeof standard?.validate !== "function") {
    const given = typeof value === "string" ? JSON.stringify(value) : describe(value);
    throw invalid(path, `must be "none", "empty", "json" or a Standard Schema validator, not ${given}`);
  }
  const marked = markedValidation(value as StandardSchemaV1);
  return marked === "none" || marked === "json" ? WORDS[marked] : value as StandardSchemaV1;
}

/** The options of `definitions.queues` and of `alterQueue`. `found` gets the validation of `body`, if that is given. */
export function queueOptions(value: unknown, path: string, found: (own: OwnValidation) => void): RawQueueOptions {
  if (value === undefined) throw invalid(path, "must be an object of options, not undefined");
  const { retention, ...rest } = options(value, path, {
    status: (status, at) => oneOf(status, at, ON_OFF),
    retention: retentionOptions,
    poisonMessageHandling: flag,
    archive: flag,
    activation: (activation, at) => oneOf(activation, at, ON_OFF),
    body: (body, at) => validationLetter(body, at, found),
    timeToLive: milliseconds,
    keepOutcomes: milliseconds,
    maxLength: (length, at) => (length === Infinity ? length : whole(length, at, 0)),
  });
  return { ...rest, ...retention };
}

function retentionOptions(value: unknown, path: string): { retention: boolean; maxRows?: number; maxAge?: number } {
  if (typeof value === "boolean") return { retention: value };
  if (typeof value !== "object" || value === null) throw invalid(path, `must be true, false or { maxRows, maxAge }, not ${typeof value === "string" ? JSON.stringify(value) : describe(value)}`);
  const bounds = options(value, path, {
    maxRows: (rows, at) => (rows === Infinity ? undefined : whole(rows, at, 0)),
    maxAge: (age, at) => (age === Infinity ? undefined : milliseconds(age, at)),
  });
  return { retention: true, ...bounds };
}

function contractNames(list: unknown, path: string): string[] {
  if (!Array.isArray(list)) throw invalid(path, `must be an array of contract names, not ${describe(list)}`);
  return items(list, path).map((contract, index) => text(contract, `${path}[${index}]`));
}

/** What `alterService` takes. */
export function serviceChange(value: unknown, path: string): RawServiceChange {
  if (value === undefined) throw invalid(path, "must be an object, not undefined");
  return options(value, path, { queue: text, addContracts: contractNames, dropContracts: contractNames });
}

function serviceOptions(value: unknown, path: string): RawService {
  const { queue, contracts } = options(value, path, { queue: text, contracts: contractNames, initiates: contractNames });
  if (queue === undefined) throw invalid(member(path, "queue"), "is missing: a service needs a queue");
  return { queue, ...(contracts !== undefined && { contracts }) };
}

function priorityRule(value: unknown, path: string): RawPriority {
  const { level, ...names } = options(value, path, {
    contract: text, localService: text, remoteService: text, level: (given, at) => whole(given, at, 1, 10),
  });
  if (level === undefined) throw invalid(member(path, "level"), "is missing: 1 to 10");
  return { ...names, level };
}
