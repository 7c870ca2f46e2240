// Ends one side of a conversation.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { ConversationEndpoint, EndOptions } from "../broker/index.js";
import { useInspection } from "./context.js";
import { ActionButton } from "./controls.js";
import { type Conversation, isOver } from "./conversations.js";
import { clipped, counted, number, quoted } from "./format.js";

export function EndButtons({ conversation }: { conversation: Conversation }): VNode {
  const { broker } = useInspection();
  const open = conversation.sides.map(({ endpoint }) => endpoint).filter((endpoint) => !isOver(endpoint));
  async function end(handle: string, form: FormData): Promise<string> {
    const ref = handle as ConversationEndpoint["conversationHandle"];
    const { discarded, archived } = await broker.endConversation(ref, endOptions(form));
    return `Ended the conversation: ${counted(discarded, "unread message")} removed, ${number(archived)} archived.`;
  }
  return (
    <>
      {open.map(({ conversationHandle, service }) => (
        <ActionButton
          key={conversationHandle}
          label={conversation.isLane ? "End lane" : `End side of ${clipped(service, 24)}`}
          question={`End the ${quoted(service)} side of this conversation?`}
          isDestructive
          fields={<EndFields />}
          consequence="This side’s timers and retained messages are deleted. Its unread and delayed messages go to the archive, but those from enqueue() stay. Cleanup deletes them all."
          run={(form) => end(conversationHandle, form)}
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
