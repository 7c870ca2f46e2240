// Corrects the body of a failed message, and retries it.
import type { VNode } from "preact";
import { jsonProblem } from "../shared/body/json.js";
import { useInspection } from "./context.js";
import { ActionButton } from "./controls.js";
import { isSystemType } from "./format.js";

interface EditProps {
  /** Where it has failed. */
  queue: string;
  messageId: string;
  /** The body of a timer, an end or an Error can't be changed. */
  messageTypeName: string;
  /** The row with its body. Undefined until that has been read. */
  whole: { body?: unknown } | undefined;
  /** Why it can't be retried at all. */
  whyNot: string | undefined;
}

/** What a user has typed as JSON. `noun` names it in an error. */
export function parsed(text: string, noun: string): unknown {
  let body: unknown;
  try {
    body = JSON.parse(text);
  } catch (cause) {
    throw new Error(`The ${noun} is not valid JSON. ${(cause as Error).message}`);
  }
  // JSON.parse rounds a long id and reports nothing.
  const withoutStrings = text.replace(/\\./g, "").replace(/"[^"]*"/g, "");
  const numbers = withoutStrings.match(/[\d.e+-]*\d/gi) ?? [];
  const isRounded = (digits: string): boolean =>
    !Number.isFinite(Number(digits)) || (/^-?\d{16,}$/.test(digits) && String(Number(digits)) !== digits);
  const rounded = numbers.find(isRounded);
  if (rounded !== undefined) throw new Error(`The number ${rounded} would be rounded. Write it as a string.`);
  return body;
}

function whyNotEditable(messageTypeName: string, whole: EditProps["whole"]): string | undefined {
  if (isSystemType(messageTypeName)) return "The body of a timer, an end or an Error can’t be changed.";
  if (whole === undefined) return "Its body has not been read.";
  if (whole.body === undefined) return "It has no body.";
  const damage = jsonProblem(whole.body, "body", true);
  return damage && `Not editable as JSON: ${damage.path} ${damage.problem}.`;
}

export function EditButton({ queue, messageId, messageTypeName, whole, whyNot }: EditProps): VNode {
  const { broker } = useInspection();
  async function run(form: FormData): Promise<string> {
    const isRetried = await broker.retryWith(queue, messageId, parsed(String(form.get("body")), "body"));
    return isRetried ? "The message is ready again, with its new body." : "Nothing changed: it is no longer failed.";
  }
  const Fields = (): VNode => (
    <label>
      Body, as JSON
      <textarea
        autofocus
        name="body"
        rows={12}
        spellcheck={false}
        defaultValue={JSON.stringify(whole?.body, null, 2)}
      />
    </label>
  );
  return (
    <ActionButton
      label="Edit and retry"
      whyNot={whyNot ?? whyNotEditable(messageTypeName, whole)}
      question="Retry this message with another body?"
      consequence="The new body replaces the stored one, and gets a new idempotency key. A copy that its sender retains keeps the old body, so a timeline may show that later."
      fields={<Fields />}
      run={run}
    />
  );
}
