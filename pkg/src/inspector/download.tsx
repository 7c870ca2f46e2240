// Saves rows as a JSON file, for a support ticket.
import type { VNode } from "preact";
import { jsonProblem } from "../shared/body/json.js";
import { useInspection } from "./context.js";
import { ActionButton } from "./controls.js";
import { LEFT_OUT, redacted } from "./credentials.js";
import { counted } from "./format.js";
import { print } from "./print.js";

/** The fields that hold the application's own values. */
const BODIES = ["body", "result", "input", "groupState"];
const PRINTED_LENGTH = 100_000;

/** As JSON if that keeps the value whole, and else as the inspector prints it. */
export function bodyText(body: unknown): string {
  return jsonProblem(body, "body", true) ? print(body, PRINTED_LENGTH, "  ") : JSON.stringify(body, null, 2);
}

function exported(row: object, hasBodies: boolean): object {
  const fields = Object.entries(row).map(([name, value]) => {
    if (name === "headers" && !hasBodies && "HttpBody" in value) return [name, { ...value, HttpBody: LEFT_OUT }];
    if (!BODIES.includes(name) || value === undefined) return [name, value];
    if (!hasBodies) return [name, LEFT_OUT];
    return [name, jsonProblem(value, name, true) ? { notJson: print(value, PRINTED_LENGTH, "", redacted) } : value];
  });
  return Object.fromEntries(fields);
}

function save(name: string, parts: string[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/json" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  // Safari reads the Blob only after the user has allowed the download.
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

export interface About {
  groups?: { state: unknown }[];
  [field: string]: unknown;
}

interface DownloadProps {
  noun: string;
  /** "selected" or "listed". */
  which: string;
  rows(): AsyncIterable<object>;
  /** What the rows belong to. */
  about: About | undefined;
}

export function DownloadButton({ noun, which, rows, about }: DownloadProps): VNode {
  const { broker } = useInspection();
  async function run(form: FormData): Promise<string> {
    const hasBodies = !form.has("withoutBodies");
    const now = new Date();
    const groups = about?.groups?.map(({ state, ...group }) => exported({ ...group, groupState: state }, hasBodies));
    const head = JSON.stringify({ broker: broker.name, downloadedAt: now, ...about, groups, rows: [] }, redacted, 2);
    // Row by row, because one string could not hold a long list.
    const lines: string[] = [];
    for await (const row of rows())
      lines.push(`${lines.length === 0 ? "" : ","}\n    ${JSON.stringify(exported(row, hasBodies), redacted)}`);
    const name = `${broker.name}-${noun}s-${now.toJSON().slice(0, 19)}`.replace(/[^\p{L}\d-]+/gu, "-");
    save(`${name}.json`, [head.slice(0, head.lastIndexOf("]")), ...lines, "\n  ]\n}\n"]);
    return `Downloaded ${counted(lines.length, noun)}.`;
  }
  return (
    <ActionButton
      label="Download"
      changesNothing
      question={`Download the ${which} ${noun}s as JSON?`}
      consequence="Credentials in headers are left out. Bodies, addresses and error texts may hold personal data."
      fields={
        <label class="check">
          <input name="withoutBodies" type="checkbox" /> Leave out bodies{about?.groups && " and group state"}
        </label>
      }
      run={run}
    />
  );
}
