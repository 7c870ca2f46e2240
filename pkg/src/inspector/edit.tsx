// Corrects the body of a failed message, and retries it.
import type { VNode } from "preact";
import { jsonProblem } from "../body/json.js";
import { useInspection } from "./context.js";
import { ActionButton } from "./controls.js";

interface EditProps {
  /** Where it has failed. */
  queue: string;
  messageId: string;
  /** The row with its body. Undefined until that has been read. */
  whole: { body?: unknown } | undefined;
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new Error(`The body is not valid JSON. ${(cause as Error).message}`);
  }
}

export function EditButton({ queue, messageId, whole }: EditProps): VNode | null {
  const { broker, isReadOnly } = useInspection();
  if (isReadOnly || whole?.body === undefined) return null;
  const damage = jsonProblem(whole.body, "body", true);
  if (damage !== undefined)
    return <span class="note">{`Not editable as JSON: ${damage.path} ${damage.problem}.`}</span>;

  async function run(form: FormData): Promise<string> {
    const isRetried = await broker.retryWith(queue, messageId, parsed(String(form.get("body"))));
    return isRetried ? "The message is ready again, with its new body." : "Nothing changed: it is no longer failed.";
  }
  const Fields = (): VNode => (
    <label>
      Body, as JSON
      <textarea name="body" rows={12} spellcheck={false} defaultValue={JSON.stringify(whole.body, null, 2)} />
    </label>
  );
  return (
    <ActionButton
      label="Edit and retry"
      question="Retry this message with another body?"
      consequence="The new body replaces the stored one, and gets a new idempotency key."
      fields={<Fields />}
      run={run}
    />
  );
}
