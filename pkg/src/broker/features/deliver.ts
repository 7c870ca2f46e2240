// Envelopes from outside. Anything may be in them: each is read once, into an object of our own, and what throws meanwhile is what is wrong with it.
import { checkSize, takeIncoming, type Body } from "../client/bodies.js";
import { describe, items, longText, options, plain, text } from "../../shared/check.js";
import { isCodecError } from "../body/codec.js";
import { openRaw, rethrowOf, type Core } from "../client/core.js";
import { decodeBody } from "../body/encode.js";
import { BrokerError, isOwn, reading, shown } from "../../shared/errors.js";
import { SystemMessage, type EncodedBody } from "../types/messages.js";
import type { RawDelivery, RawGivenEnvelope } from "../wasm/raw.js";
import { Surveyor } from "../../shared/body/survey.js";
import type { Acknowledgement, Delivery, MessageEnvelope } from "../types/transmission.js";
import { validate } from "../client/validation.js";

const FIELDS = [
  "v", "kind", "messageId", "conversationId", "fromInitiator", "sequence", "fromService", "fromBroker", "toService", "toBroker", "contract", "messageType", "lifetime", "headers",
  "bodyEncoding", "bodyType", "early",
];

const SYSTEM: readonly string[] = Object.values(SystemMessage);

/** The bytes that a body may take. */
const LARGEST = 4_194_304;
/** A body whose text is longer than this is not even decoded. */
const LONGEST_TEXT = 4 * LARGEST;
/** What the encoded bodies of one call may expand to. The others are put off. */
const ROOM = 16 * LARGEST;
interface Room { left: number }

/** The most envelopes that one call reads, which is the largest batch of a route. */
const MOST = 10_000;
const TOO_MANY: Delivery = Object.freeze({ status: "later", reason: `one call takes at most ${MOST} envelopes` });

/** One Delivery per envelope, in order, after the commit. `via`: the names of the routes of the transport that delivers, if it is one. */
export async function deliver(core: Core, envelopes: unknown, context?: { from?: string }, via?: readonly string[]): Promise<Delivery[]> {
  const { from } = reading(() => options(context, "context", { from: text }));
  openRaw(core);
  const all = listed(envelopes);
  const room = { left: ROOM };
  const given = Promise.all(all.slice(0, MOST).map((envelope) => read(core, envelope, room)));
  const deliveries = await core.incoming.run(given, (ready) => openRaw(core).deliver(ready, from, via)).catch(rethrowOf(core));
  return deliveries.map(delivery).concat(all.slice(MOST).map(() => TOO_MANY));
}

/** What is no array is one envelope, whatever it is. */
function listed(envelopes: unknown): unknown[] {
  try {
    if (Array.isArray(envelopes)) return items(envelopes, "envelopes");
  } catch (error) {
    if (isOwn(error)) throw error;
    // A proxy that answers nothing.
  }
  return [envelopes];
}

/** Never rejects. */
async function read(core: Core, envelope: unknown, room: Room): Promise<RawGivenEnvelope> {
  const fields: Record<string, unknown> = {};
  try {
    const encoded = readFields(envelope, fields);
    if (encoded === undefined) return { fields, verdict: "fine", body: undefined, packing: 0, size: 0 };
    if (typeof encoded.body === "string" && encoded.body.length > LONGEST_TEXT) return { fields, verdict: "large", size: encoded.body.length };
    return await readBody(core, fields, encoded, room);
  } catch (error) {
    // A codec that fails is not the sender's fault: it offers the message again.
    return { fields, verdict: isCodecError(error) ? "unchecked" : "malformed", problem: problemOf(error) };
  }
}

/** Copies the fields of an envelope. Gives those of the body; undefined: it is no message. */
function readFields(envelope: unknown, fields: Record<string, unknown>): EncodedBody | undefined {
  if (typeof envelope !== "object" || envelope === null || Array.isArray(envelope)) throw new TypeError(`an envelope is an object, not ${describe(envelope)}`);
  const own = (name: string): unknown => (Object.hasOwn(envelope, name) ? (envelope as Record<string, unknown>)[name] : undefined);
  for (const name of FIELDS) {
    const value = own(name);
    if (typeof value === "string") text(value, name);
    if (value !== undefined) fields[name] = name === "headers" ? copied(value) : inert(value);
  }
  if (fields["kind"] !== "message") return undefined;
  return { bodyEncoding: fields["bodyEncoding"], bodyType: fields["bodyType"], body: own("body") } as EncodedBody;
}

/** An empty array in place of any object: it is just as wrong for the field, and runs none of the sender's code when the wasm side looks at it. */
const inert = (value: unknown): unknown => (Object(value) === value ? [] : value);

/** Headers as an object of our own; the wasm side sees whether they are texts. */
function copied(headers: unknown): unknown {
  if (typeof headers !== "object" || headers === null) return inert(headers);
  const given = plain(headers, "headers");
  return Object.fromEntries(Object.keys(given).map((name) => {
    const value = given[name];
    for (const part of [name, value]) longText(part, "headers");
    return [name, value];
  }));
}

async function readBody(core: Core, fields: Record<string, unknown>, encoded: EncodedBody, room: Room): Promise<RawGivenEnvelope> {
  const body = decodeBody(encoded);
  let expanded = 0;
  if (encoded.bodyEncoding === "devalue") {
    // With sparse arrays and repeated references, a few bytes can describe gigabytes. They are allocated by the clone, so measure first.
    if (room.left <= 0) return { fields, verdict: "unchecked", problem: `the bodies of one call may take at most ${ROOM} bytes` };
    const { size, sparse } = new Surveyor(LARGEST).look(body);
    expanded = size + sparse;
    room.left -= Math.min(expanded, LARGEST);
    if (expanded > LARGEST) return { fields, verdict: "large", size: expanded };
  }
  let taken: Body;
  try {
    taken = takeIncoming(core, fields["messageType"], body);
    checkSize(core, taken, Object(fields["headers"]), () => "body");
  } catch (error) {
    if (error instanceof BrokerError && error.code === "MessageTooLarge") return { fields, verdict: "large", size: Number(error.details["size"]) };
    throw error;
  }
  const type = fields["messageType"];
  if (typeof type === "string" && !SYSTEM.includes(type)) {
    try {
      const late = validate(core, "messageType", [type], [body], [taken], () => "body");
      if (late !== undefined) {
        await late.ready;
        late.check();
        // One that another tab is just defining is known the next time.
        if (core.raw.validationOf(type) === undefined) return { fields, verdict: "unchecked", problem: `the message type ${JSON.stringify(type)} is not known here` };
      }
    } catch (error) {
      const { details } = error as BrokerError;
      const isRefused = error instanceof BrokerError && error.code === "ValidationFailed" && details["missing"] !== true && details["async"] !== true;
      // A validator's text may quote the body, and would be stored in clear as the description of an Error.
      const problem = isRefused && core.codec !== undefined ? `The message type ${JSON.stringify(type)} refuses the body.` : problemOf(error);
      return { fields, verdict: isRefused ? "invalid" : "unchecked", problem };
    }
  }
  await taken.ready;
  return { fields, verdict: "fine", body: taken.value, packing: taken.packing, size: Math.max(taken.size, expanded) };
}

/** What is wrong with an envelope, by what reading it threw. */
function problemOf(error: unknown): string {
  // The fields of the envelope are what decodeBody calls "encoded".
  if (isOwn(error)) return error.message.replaceAll("`encoded.", "`");
  const { name, message } = shown(error);
  return name === undefined ? `reading it threw ${message}` : message;
}

function delivery(raw: RawDelivery): Delivery {
  switch (raw.status) {
    case "stored":
    case "repeated": {
      const acknowledgement: Acknowledgement | null = raw.acknowledgement && { v: 1, kind: "acknowledgement", ...raw.acknowledgement };
      return { status: raw.status, acknowledgement };
    }
    case "refused": {
      const { status, reason, reply } = raw;
      if (reply === undefined) return { status, reason };
      // An Error says a code and a description, which JSON keeps.
      const { packing: _, headers: __, body, ...fields } = reply;
      const error: MessageEnvelope = { v: 1, kind: "message", ...fields, headers: {}, bodyEncoding: "json", body };
      return { status, reason, reply: error };
    }
    default: return raw;
  }
}
