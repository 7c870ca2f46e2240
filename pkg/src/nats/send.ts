// Publishes a broker's messages, as fast as the link carries them.
import type { MessageEnvelope, SendResult } from "../broker/index.js";
import { aged } from "../shared/lifetime.js";
import type { Receipts } from "./losses.js";
import { isId } from "./names.js";
import { isTooLarge, type Server, wordsFor } from "./server.js";
import { encode, idOf } from "./wire.js";

/** A message that the server has is offered again then, if it was not acknowledged: the server forgets ids after a while, and does not keep messages for ever. */
const OFFER_AGAIN = 6 * 3_600_000;
/**
 * One that the server says it had before is offered again soon, when it has forgotten the id (after two minutes by default): a server that was killed may know a message
 * that was taken, and have lost its acknowledgement.
 */
const OFFER_SOON = 150_000;
/** Of the headers without the stream's name, and to spare. */
const HEADER = 256;

const BEHIND: SendResult = { status: "retry", reason: "Waits for the message before it." };

const refused = (code: number, description: string): SendResult => ({
  status: "refused",
  code,
  description,
  // biome-ignore lint/suspicious/noThenProperty: it is a field of SendResult, and no function
  then: "end",
});

/** Publishes in order, and stops at the first failure. */
export async function sendAll(
  server: Server,
  envelopes: readonly MessageEnvelope[],
  signal: AbortSignal,
  receipts: Receipts | undefined,
): Promise<SendResult[]> {
  const began = Date.now();
  // A failed connection is each message's result.
  await server.link().catch((): void => {});
  const messages = envelopes.map((envelope) => ({ envelope, payload: encode(envelope) }));
  const whole = messages.reduce((sum, { payload }) => sum + payload.length, 0);
  const results = envelopes.map((): SendResult => BEHIND);
  const uploads: Promise<void>[] = [];
  let hasFailed = false;
  for (const [index, { envelope, payload }] of messages.entries()) {
    if (hasFailed || signal.aborted) break;
    const known = receipts?.take(idOf(envelope));
    if (known !== undefined) {
      results[index] = known;
      continue;
    }
    // One message at a time waits for its turn, so that conversations take turns.
    await new Promise<void>((begun) => {
      const upload = async (): Promise<boolean> => {
        begun();
        if (hasFailed || signal.aborted) return false;
        const current = aged(envelope, Date.now() - began);
        const result = await sendOne(server, envelope, current === envelope ? payload : encode(current));
        results[index] = result;
        receipts?.keep(idOf(envelope), result);
        hasFailed ||= result.status !== "accepted";
        return result.status === "accepted";
      };
      uploads.push(server.uploads.run(payload.length, upload, whole));
    });
  }
  await Promise.all(uploads);
  return results;
}

/** Never rejects. */
async function sendOne(server: Server, envelope: MessageEnvelope, payload: string): Promise<SendResult> {
  const { names } = server;
  const { fromBroker, toBroker, toService } = envelope;
  if (!isId(fromBroker) || !(toBroker === null || isId(toBroker)))
    return refused(400, "The broker that the message is from or for has no id that can be part of a NATS subject.");
  const subject = toBroker === null ? names.any(toService, fromBroker) : names.to(toBroker, fromBroker);
  const size = new TextEncoder().encode(payload).length;
  try {
    const link = await server.link();
    if (link.isConnecting) return { status: "retry", reason: "there is no connection to the NATS server" };
    const most = (link.connection.info?.max_payload ?? Infinity) - HEADER - names.stream.length;
    // The far side waits for this number and gets no further: a message of its own must tell it.
    if (size > most)
      return refused(
        413,
        `The message takes ${size} bytes, and the NATS server takes ${most}: raise its max_payload, or send less.`,
      );
    const wasThere = await server.publish(subject, payload, idOf(envelope));
    return { status: "accepted", retryAfter: wasThere ? OFFER_SOON : OFFER_AGAIN };
  } catch (error) {
    if (!isTooLarge(error)) return { status: "retry", reason: wordsFor(error) };
    return refused(
      413,
      `The message takes ${size} bytes plus headers, more than the NATS stream allows: raise its max_msg_size, or send less.`,
    );
  }
}
