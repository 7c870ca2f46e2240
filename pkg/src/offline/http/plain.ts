// One POST for each message, to an endpoint that need not know what a conversation is.
import { type AttemptContext, type AttemptResult, type FailureHeaders, hooksOf, wasAttempted } from "../../broker/add-on.js";
import { describe } from "../../shared/check.js";
import { readUpTo, text, type Arrived } from "./answer.js";
import { attempt, deferral, standaloneContext } from "./attempt.js";
import { limited, textOf, tookLonger } from "./call.js";
import { forCapacitor } from "./capacitor-limits.js";
import { KEY_HEADER, setKey } from "./key.js";
import { following, liftCallLimit, notDone } from "./send-results.js";
import { uuid } from "../../shared/uuid.js";
import { toHeaders } from "./settings.js";
import type { Call } from "./target.js";
import { parseJson } from "../../shared/parse-json.js";
import { tagOf } from "../../shared/tag.js";
import type { TransportSettings } from "./options.js";
import { decodeBody, type MessageEnvelope, type SendResult, SystemMessage, type Transport, UnrecoverableError } from "../../broker/index.js";
import { jsonProblem } from "../../shared/body/json.js";

/** Results are stored only when a call ends, so no request is begun that might not have its answer within this time. */
const LONGEST_CALL = 110_000;
/** An answer that is longer is no message. */
const LONGEST_REPLY = 4 * 1024 * 1024;
/** SQL Server's number for a message whose body is not what it has to be. */
const UNSENDABLE = -9615;

/** What a message has got when it failed is not for the server. */
const FAILURE_HEADERS = ["HttpStatus", "HttpBody", "HttpRetryKey", "HttpAttempted", "HttpKeepKey"];

const NOT_BEGUN: SendResult = { status: "retry", after: 0, reason: "Not sent yet: the requests before it have taken long." };

type Reply = Extract<SendResult, { status: "acknowledged" }>["reply"];

/** Not this message, whenever it is tried. */
class Unsendable extends Error {}

export function plainTransport(settings: TransportSettings): Transport {
  const standalone = standaloneContext();
  return {
    async send(envelopes, context) {
      const { signal } = context;
      const hook = hooksOf(context).attempt ?? standalone;
      liftCallLimit(hook, settings);
      const last = performance.now() + Math.max(0, LONGEST_CALL - settings.timeout);
      const results: SendResult[] = [];
      const conversations = new Map<string, number[]>();
      for (const [index, { conversationId }] of envelopes.entries()) {
        const indices = conversations.get(conversationId);
        if (indices === undefined) conversations.set(conversationId, [index]);
        else indices.push(index);
      }
      await Promise.all([...conversations.values()].map(async (indices) => {
        let rest: SendResult | undefined;
        for (const [place, index] of indices.entries()) {
          // The first is sent whatever the time.
          const result: SendResult = rest ?? await sendOne(settings, envelopes[index] as MessageEnvelope, hook, signal, () => place > 0 && performance.now() > last) ?? NOT_BEGUN;
          results[index] = result;
          rest ??= result === NOT_BEGUN ? result : following(result);
        }
      }));
      return results;
    },
  };
}

/** undefined when it was too late to begin. */
async function sendOne(settings: TransportSettings, envelope: MessageEnvelope, hook: AttemptContext, signal: AbortSignal, isLate: () => boolean): Promise<SendResult | undefined> {
  const { messageId } = envelope;
  const { onResponse } = settings;
  let call: Call | null;
  try {
    const make = (): Promise<Call | null> => callFor(settings, envelope);
    // Only the application's functions can hang.
    const mayHang = settings.request !== undefined || settings.fixedHeaders === undefined;
    call = await (mayHang ? limited(settings.timeout, signal, tookLonger("Making the request", settings.timeout), make) : make());
    call &&= await forCapacitor(call, settings).catch((error: unknown): never => {
      throw error instanceof UnrecoverableError ? new Unsendable(error.message) : error;
    });
  } catch (error) {
    if (error instanceof Unsendable) return { status: "refused", code: UNSENDABLE, description: error.message, then: settings.onRefused === "error-queue" ? "error-queue" : "hold" };
    return resultOf(await hook.run<Reply>(messageId, new URL(settings.url).origin, () => deferral(error, hook)), settings);
  }
  if (call === null) return { status: "acknowledged" };
  const outcome = await attempt<Reply>({
    messageId, call, isLate, wasAttempted: wasAttempted(envelope.headers),
    onResponse: onResponse && ((response) => onResponse(response, envelope)),
    read: async (arrived) => (arrived.response.ok ? replyIn(arrived, envelope, settings) : undefined),
    keyHeaders: (keepsKey, mayBeApplied) => keyHeaders(envelope, keepsKey, mayBeApplied),
  }, settings, hook, signal).catch((error: unknown) => deferral(error, hook));
  return outcome && resultOf(outcome, settings);
}

/** A refused message gets a new key unless these headers keep the old one. From the error queue it returns with a new sequence number and no history. */
function keyHeaders(envelope: MessageEnvelope, keepsKey: boolean, mayBeApplied: boolean): FailureHeaders {
  if (keepsKey || envelope.headers["HttpKeepKey"]) return { HttpRetryKey: keyOf(envelope), ...(mayBeApplied && { HttpAttempted: "true" }) };
  return envelope.headers["HttpRetryKey"] === undefined ? {} : { HttpRetryKey: uuid() };
}

function resultOf(outcome: AttemptResult<Reply>, { onRefused }: TransportSettings): SendResult {
  if (outcome.kind === "done") return { status: "acknowledged", ...(outcome.value !== undefined && { reply: outcome.value }) };
  return notDone(outcome, onRefused);
}

// ── the request ──

/** null when nothing is to be sent. */
async function callFor(settings: TransportSettings, envelope: MessageEnvelope): Promise<Call | null> {
  let own: RequestInit = {};
  if (settings.request !== undefined) {
    const given = await settings.request(envelope);
    if (given === null) return null;
    if (typeof given !== "object") throw new TypeError(`\`request\` must give a RequestInit, a Request, or null to send nothing, not ${describe(given)}.`);
    if (isRequest(given)) {
      const headers = new Headers(given.headers);
      if (!headers.has(KEY_HEADER)) setKey(headers, keyOf(envelope), settings);
      return { input: given, init: { headers } };
    }
    own = given;
  } else if (envelope.messageType === SystemMessage.EndDialog || envelope.messageType === SystemMessage.Error) {
    return null;
  }
  const method = own.method ?? "POST";
  const headers = new Headers();
  let body: BodyInit | null | undefined = own.body;
  if (body === undefined && !/^(get|head)$/i.test(method)) {
    const content = contentOf(envelope);
    body = content?.body;
    if (content !== undefined) headers.set("content-type", content.type);
  }
  addHeaders(headers, envelope, settings.url);
  for (const [name, value] of settings.fixedHeaders ?? await settings.headers(settings.url, { method, headers })) headers.set(name, value);
  headers.delete(KEY_HEADER);
  setKey(headers, keyOf(envelope), settings);
  headers.set("x-conversation-id", envelope.conversationId);
  headers.set(...fieldOf("x-message-type", envelope.messageType));
  for (const [name, value] of toHeaders(own.headers)) headers.set(name, value);
  const init: RequestInit = { ...own, method, headers, ...(body != null && { body }) };
  if (settings.request !== undefined) checkInit(settings.url, init);
  return { input: settings.url, init };
}

/** Of any realm. */
function isRequest(given: RequestInit | Request): given is Request {
  return Object.prototype.toString.call(given) === "[object Request]";
}

/** Throws for what `fetch` would refuse, whose error there looks like a network's. */
function checkInit(url: string, { body: _, ...init }: RequestInit): void {
  try {
    new Request(url, init);
  } catch (cause) {
    throw new TypeError(`\`request\` gave what can't be sent: ${textOf(cause)}`, { cause });
  }
}

/** The same at each attempt. */
function keyOf({ conversationId, fromInitiator, sequence, headers }: MessageEnvelope): string {
  return headers["HttpRetryKey"] ?? `${conversationId}/${fromInitiator ? "i" : "t"}/${sequence}`;
}

/** Adds the message's own headers. One that would not arrive is an error. */
function addHeaders(headers: Headers, envelope: MessageEnvelope, url: string): void {
  const given = Object.entries(envelope.headers).filter(([name]) => !FAILURE_HEADERS.includes(name));
  if (given.length === 0) return;
  // The headers of a Request drop what only the browser may set.
  const allowed = new Request(url).headers;
  for (const [name, value] of given) {
    const field = fieldOf(name, value);
    if (allowed.has(name)) throw new Unsendable(`The message has the header ${JSON.stringify(name)} twice, in different case, which HTTP does not tell apart. Rename one.`);
    allowed.set(...field);
    if (!allowed.has(name)) throw new Unsendable(`The message has a header ${JSON.stringify(name)}, which browsers do not let a script send. Rename it, to ${JSON.stringify(`X-App-${name}`)} for example.`);
    headers.set(...field);
  }
}

/** As a header's value, so that decodeURIComponent gives it back. Printable ASCII other than "%" stays as it is. */
function fieldOf(name: string, value: string): [string, string] {
  if (!/^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/.test(name)) {
    throw new Unsendable(`The message has a header ${JSON.stringify(name)}, which is no name that HTTP knows: letters, digits and !#$%&'*+-.^_\`|~ make one. Call it something else.`);
  }
  try {
    return [name, value.replace(/[^ -$&-~]+|^ +| +$/gu, encodeURIComponent)];
  } catch {
    throw new Unsendable(`The message's header ${JSON.stringify(name)} holds half of a character, which can't be encoded.`);
  }
}

function contentOf(envelope: MessageEnvelope): { body: BodyInit; type: string } | undefined {
  let body: unknown;
  try {
    body = envelope.bodyEncoding === "json" ? envelope.body : decodeBody(envelope);
  } catch (error) {
    throw new Unsendable(`The message's body can't be read: ${textOf(error)}`);
  }
  if (body === undefined) return undefined;
  if (tagOf(body) === "ArrayBuffer" || ArrayBuffer.isView(body)) return { body: body as ArrayBuffer, type: "application/octet-stream" };
  if (body instanceof Blob) return { body, type: body.type === "" ? "application/octet-stream" : body.type };
  const problem = jsonProblem(body, "body");
  if (problem !== undefined) {
    throw new Unsendable(`\`${problem.path}\` ${problem.problem}, which JSON does not carry. Send plain data, bytes or a Blob, give the message type the validation "json" to be told by \`send\`, or have \`request\` make the body.`);
  }
  try {
    return { body: JSON.stringify(body), type: "application/json" };
  } catch (error) {
    throw new Unsendable(`The message's body can't be written as JSON: ${textOf(error)}`);
  }
}

// ── the answer ──

async function replyIn(arrived: Arrived, envelope: MessageEnvelope, { reply }: TransportSettings): Promise<Reply> {
  const { response } = arrived;
  if (reply !== undefined) {
    const own: unknown = await reply(response, envelope);
    if (own === undefined || own === null) return undefined;
    if (typeof own !== "object") throw new TypeError(`\`reply\` must give an object with messageType and body, or nothing, not ${describe(own)}.`);
    const { messageType, body } = own as NonNullable<Reply>;
    if (messageType !== undefined && typeof messageType !== "string") throw new TypeError(`The \`messageType\` that \`reply\` gives must be a string, not ${describe(messageType)}.`);
    return { ...(messageType !== undefined && { messageType }), ...(body !== undefined && { body }) };
  }
  if (!/^application\/([\w.+-]+\+)?json\b/i.test(response.headers.get("content-type") ?? "")) return undefined;
  const content = await readUpTo(arrived, LONGEST_REPLY, false, arrived.restart);
  if (!content.isWhole) return undefined;
  let value: unknown;
  try {
    value = parseJson(text(content));
  } catch {
    // It is no message of ours; what was sent has arrived all the same.
    return undefined;
  }
  if (typeof value !== "object" || value === null || !Object.hasOwn(value, "messageType")) return undefined;
  const { messageType, body } = value as { messageType: unknown; body?: unknown };
  return typeof messageType === "string" ? { messageType, ...(body !== undefined && { body }) } : undefined;
}
