// Envelopes as they are in the stream. They differ from the broker's only in what concerns early messages: see spec/wire.md.
import type { Envelope, MessageEnvelope } from "../broker/index.js";
import { parseEnvelopes } from "../shared/parse-json.js";
import { isId } from "./names.js";

type Fields = Record<string, unknown>;

/** Whether a message was sent before its conversation's first was acknowledged. */
export const isEarly = (envelope: Envelope): boolean => (envelope as { early?: unknown }).early === true;

export function encode(envelope: Envelope): string {
  if (envelope.kind === "acknowledgement") return JSON.stringify({ ...envelope, takesEarly: true });
  return JSON.stringify(isEarly(envelope) ? { ...envelope, kind: "early", early: undefined } : envelope);
}

/** The envelope, or whatever else the text holds. The broker refuses that, and says why. */
export function decode(text: string): unknown {
  let value: unknown;
  try {
    value = parseEnvelopes(text);
  } catch {
    return text;
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const { takesEarly: _, ...fields } = value as Fields;
  // The broker ignores the case of ids, so claims must too.
  for (const name of ["conversationId", "fromBroker", "toBroker"]) {
    const id = fields[name];
    if (typeof id === "string") fields[name] = id.toLowerCase();
  }
  return fields["kind"] === "early" ? { ...fields, kind: "message", early: true } : fields;
}

/** Whether it is an initiator's message to a service, as far as it concerns where it goes. */
export function isForService(envelope: unknown): envelope is MessageEnvelope {
  const { conversationId, sequence, fromInitiator, toService } = Object(envelope) as Partial<MessageEnvelope>;
  return (
    isId(conversationId) && Number.isSafeInteger(sequence) && fromInitiator === true && typeof toService === "string"
  );
}

/** The server stores a message once per id. An early message that was refused must get through when it is sent again. */
export function idOf(envelope: MessageEnvelope): string {
  const { conversationId, fromInitiator, sequence } = envelope;
  return `${conversationId}.${fromInitiator ? "i" : "t"}.${sequence}${isEarly(envelope) ? ".e" : ""}`;
}
