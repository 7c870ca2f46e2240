// Ends one side of a conversation.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { ConversationEndpoint, EndOptions } from "../broker/index.js";
import { useInspection } from "./context.js";
import { ActionButton } from "./controls.js";
import { type Conversation, isOver, servicesOf } from "./conversations.js";
import { clipped, counted, number, quoted } from "./format.js";

export function EndButtons({ conversation }: { conversation: Conversation }): VNode {
  const { broker } = useInspection();
  const { handles, sides, isLane } = conversation;
  const parties = servicesOf(conversation).map((service, index) => ({ service, handle: handles[index] as string }));
  const isOpen = (handle: string): boolean =>
    sides.some(({ endpoint }) => endpoint.conversationHandle === handle && !isOver(endpoint));
  async function end(handle: string, form: FormData): Promise<string> {
    const ref = handle as ConversationEndpoint["conversationHandle"];
    const { discarded, archived } = await broker.endConversation(ref, endOptions(form));
    return `Ended the conversation: ${counted(discarded, "unread message")} removed, ${number(archived)} archived.`;
  }
  return (
    <>
      {parties.slice(isLane ? 1 : 0).map(({ handle, service }) => (
        <ActionButton
          key={handle}
          whyNot={!isOpen(handle) && "That side is not open in this broker."}
          label={isLane ? "End lane" : `End side of ${clipped(service, 24)}`}
          question={`End the ${quoted(service)} side of this conversation?`}
          isDestructive
          fields={<EndFields />}
          consequence="This side’s timers and retained messages are deleted. Its unread and delayed messages go to the archive, but those from enqueue() stay. Cleanup deletes them all."
          run={(form) => end(handle, form)}
        />
      ))}
    </>
  );
}

function EndFields(): VNode {
  const [how, setHow] = useState("normal");
  return (
    <>
      <label>
        How to end it
        <select name="how" onChange={(event) => setHow(event.currentTarget.value)}>
          <option value="normal">Normally: the far side gets EndDialog</option>
          <option value="error">With an error: the far side gets Error</option>
          <option value="cleanup">With cleanup: the far side is not told</option>
        </select>
      </label>
      {how === "error" && (
        <label>
          Error code <input name="code" type="number" min="1" required defaultValue="1" />
        </label>
      )}
      {how === "error" && (
        <label>
          Description{" "}
          <input name="description" required pattern=".*\S.*" title="Say what went wrong." maxLength={3000} />
        </label>
      )}
      <label class="check">
        <input name="archive" type="checkbox" /> Copy its retained messages to the archive
      </label>
    </>
  );
}

function endOptions(form: FormData): EndOptions {
  return {
    ...(form.has("archive") && { archive: true }),
    ...(form.get("how") === "cleanup" && { cleanup: true }),
    ...(form.get("how") === "error" && {
      error: { code: Number(form.get("code")), description: String(form.get("description")) },
    }),
  };
}
