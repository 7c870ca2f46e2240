// `request`: a dialog for one question and its answer.
import { REQUEST_END } from "../hooks/automatic-end.js";
import { abortSignal, milliseconds, plain } from "../../shared/check.js";
import { isCodecError } from "../body/codec.js";
import { openRaw, type Core } from "../client/core.js";
import { BrokerError, invalid, isLoss, reading, safely } from "../../shared/errors.js";
import { transact, type UnitOfWork } from "../client/transaction.js";
import type { Transaction } from "../types/broker.js";
import { SystemMessage, type Message } from "../types/messages.js";
import type { BeginDialog, Conversation, SendOptions } from "../types/verbs.js";

const TIMEOUT = 30_000;

/** Begins a dialog, sends one message, waits for the first answer and ENDs. */
export async function request(core: Core, open: Set<UnitOfWork>, dialog: unknown, messageType: string, body: unknown, options: SendOptions | undefined): Promise<Message> {
  const { timeout, signal, begin } = reading(() => {
    const { timeout: ms, signal: abort, ...rest } = plain(dialog, "dialog");
    if (rest["reuse"] != null) throw invalid("dialog.reuse", "can't be used here: `request` ends its dialog, and a shared one may hold the answer to another message. Leave it out, or use `beginDialog`");
    return {
      timeout: milliseconds(ms ?? TIMEOUT, "dialog.timeout"),
      signal: abort === undefined || abort === null ? undefined : abortSignal(abort, "dialog.signal"),
      begin: rest as unknown as BeginDialog,
    };
  });
  const stoppable = signal === undefined ? {} : { signal };
  // A page that was put away goes on when it is back; who was robbed asks again.
  const once = async <T>(work: (tx: Transaction) => Promise<T>, begun?: (unit: UnitOfWork) => void): Promise<T> => {
    for (;;) {
      try {
        return await transact(core, open, work, stoppable, begun);
      } catch (error) {
        if (!isLoss(error)) throw error;
      }
    }
  };
  let waiting: UnitOfWork;
  const ask = async (tx: Transaction): Promise<Conversation> => {
    const begun = await tx.beginDialog(begin);
    await begun.send(messageType, body, options);
    // The group is locked before the question is committed, so that no handler can take the answer. If another reader keeps a
    // related group beyond `lockTimeout`, the question goes anyway, and the receive waits for the group.
    await safely(() => waiting.raw.hold(begun.groupId).catch(() => {}));
    return begun;
  };
  let asked: Promise<Conversation> | undefined;
  let answer: Message | undefined;
  let cause: string | null | undefined;
  core.asking.add(begin);
  try {
    answer = await once(async (tx) => {
      asked ??= once(ask);
      const own = tx.conversation(await asked);
      core.asking.delete(begin);
      const [first] = await own.receive({ top: 1, timeout, ...stoppable });
      // If the storage fails, the END reports that.
      if (first === undefined) cause = await openRaw(core).whyUnrouted(own.handle).catch(() => undefined);
      await own.end(REQUEST_END);
      return first;
    }, (unit) => { waiting = unit; });
  } catch (error) {
    core.asking.delete(begin);
    // END would discard an answer that could not be decoded.
    if (!isCodecError(error)) await asked?.then((begun) => begun.end(REQUEST_END)).catch(() => {});
    throw error;
  }
  const conversation = await asked as Conversation;
  if (answer === undefined) {
    const advice = cause == null ? "It may still handle the request, so repeat only one that is safe to handle twice. To wait for a slow service, give a longer `timeout`." : `${cause} The request waits in the transmission queue, and is still sent once its service can be reached.`;
    throw new BrokerError("Timeout", `The service ${JSON.stringify(conversation.farService)} has not answered within ${timeout} ms. ${advice}`,
      { retryable: true, details: { service: conversation.farService, timeout } });
  }
  const { messageTypeName } = answer;
  if (messageTypeName === SystemMessage.Error || messageTypeName === SystemMessage.EndDialog) {
    const { code, description } = (answer.body ?? {}) as { code?: number; description?: string };
    // The broker's own Errors have negative codes.
    const how = Number(code) < 0 ? "has not answered, because of" : "answered with";
    const why = messageTypeName === SystemMessage.Error ? `${how} the error ${code}: ${String(description).replace(/\.$/, "")}` : "ended the dialog without an answer";
    throw new BrokerError("RemoteError", `The service ${JSON.stringify(conversation.farService)} ${why}.`, { details: { service: conversation.farService, code, description } });
  }
  return answer;
}
