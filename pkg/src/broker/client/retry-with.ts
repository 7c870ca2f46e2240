// `retryWith`: the failed message says which rule its new body has to pass.
import { cloneBody } from "../body/clone.js";
import { text } from "../../shared/check.js";
import { invalid, reading } from "../../shared/errors.js";
import { namePart, takeClone } from "./bodies.js";
import { type Core, openRaw, reasonOf, rethrowOf } from "./core.js";
import { validate } from "./validation.js";

export async function retryWith(core: Core, queue: string, messageId: string, given: unknown): Promise<boolean> {
  const { value } = reading(() => {
    text(queue, "queue");
    text(messageId, "messageId");
    if (given === undefined) throw invalid("body", "is missing. To retry the message as it is, call `retryNow`");
    return cloneBody(given, "body");
  });
  const found = await core.line
    .run(openRaw(core), (raw) => raw.findFailed(queue, { messageId }))
    .catch(rethrowOf(core));
  if (found == null) return false;
  const [key, messageType] = found;
  const name = (): string => "body";
  const body = takeClone(core, value);
  const late = validate(
    core,
    messageType == null ? "queue" : "messageType",
    [messageType ?? queue],
    [value],
    [body],
    name,
  );
  await Promise.all([late?.ready, body.ready]);
  late?.check();
  try {
    const filter = key == null ? { messageId } : { messageId, key };
    return await openRaw(core).retryWith(queue, filter, body.value, body.packing, body.size);
  } catch (error) {
    throw namePart(reasonOf(core, error), [body], name);
  }
}
