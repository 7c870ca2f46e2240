import { useMemo, useState } from "preact/hooks";
import type { ConversationEndpoint, ConversationState, EndOptions } from "../../index.js";
import { useInspection } from "../context.js";
import { ActionButton, Badge, GoButton, OrderSelect, Select, type Tone } from "../controls.js";
import { age, countdown, counted, number, shortId } from "../format.js";
import type { Column } from "../grid.js";
import { Table, type LiveSource } from "../table.js";

const STATES: Record<ConversationState, [name: string, tone: Tone]> = {
  SO: ["Started outbound", "quiet"], SI: ["Started inbound", "quiet"], CO: ["Conversing", "good"],
  DI: ["Disconnected in", "warn"], DO: ["Disconnected out", "warn"], ER: ["Error", "bad"], CD: ["Closed", "quiet"],
};
/** In milliseconds. */
const AGES = [["", "Any age"], ["60000", "Over a minute"], ["3600000", "Over an hour"], ["86400000", "Over a day"]] as const;

const COLUMNS: Column<ConversationEndpoint>[] = [
  { title: "Key or handle", width: 120, kind: "mono minor", cell: (row) => row.key ?? shortId(row.conversationHandle) },
  { title: "State", width: 148, cell: ({ state }) => <Badge tone={STATES[state][1]}>{STATES[state][0]}</Badge> },
  { title: "Service", width: 120, kind: "wide", cell: (row) => row.service },
  { title: "Far service", width: 120, kind: "wide minor", cell: (row) => row.farService },
  { title: "Role", width: 80, kind: "extra", cell: (row) => (row.isInitiator ? "Initiator" : "Target") },
  { title: "Timer", width: 100, kind: "number extra", cell: (row) => countdown(row.dialogTimer) },
  { title: "Expires", width: 100, kind: "number extra", cell: (row) => countdown(row.lifetime) },
  { title: "Age", width: 80, kind: "number", cell: (row) => age(row.createdAt) },
];

export function Conversations() {
  const { broker, stats } = useInspection();
  const [state, setState] = useState("");
  const [minimumAge, setMinimumAge] = useState("");
  const [reverse, setReverse] = useState(false);
  const source = useMemo<LiveSource<ConversationEndpoint>>(() => ({
    rows: () => broker.conversations({
      ...(state && { state: state as ConversationState }),
      ...(minimumAge && { createdBefore: Date.now() - Number(minimumAge) }),
    }),
    key: (row) => row.conversationHandle,
    compare: (one, other) => (Number(one.createdAt) - Number(other.createdAt)) * (reverse ? -1 : 1),
    // Conversations reach an age without any commit.
    ...(minimumAge === "" && { isAffected: (change) => change.conversations }),
  }), [state, minimumAge, reverse]);

  const actions = (row: ConversationEndpoint) => (
    <>
      <ActionButton label="End conversation" question={`End the “${row.service}” side of this conversation?`} isDestructive fields={<EndFields />}
        consequence="Its messages and timers on this side are deleted. Unread messages from enqueue() are kept unless you choose cleanup."
        run={async (form) => {
          const { discarded, archived } = await broker.endConversation(row.conversationHandle, endOptions(form));
          return `Ended the conversation: ${counted(discarded, "unread message")} discarded, ${number(archived)} archived.`;
        }} />
      <GoButton view="Groups" search={row.conversationGroupId}>Show group</GoButton>
    </>
  );
  const states = Object.entries(STATES).map(([code, [name]]) => [code, `${name} (${number(stats.openConversations[code as ConversationState])})`] as const);
  return (
    <Table noun="endpoint" source={source} columns={COLUMNS} actions={actions} empty={`There are no ${state || minimumAge ? "such " : ""}conversations.`}>
      <Select label="State" value={state} options={[["", "Any state"], ...states]} onChange={setState} />
      <Select label="Age" value={minimumAge} options={[...AGES]} onChange={setMinimumAge} />
      <OrderSelect isReversed={reverse} onChange={setReverse} />
    </Table>
  );
}

function EndFields() {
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
      {how === "error" && <label>Error code <input name="code" type="number" min="1" required defaultValue="1" /></label>}
      {how === "error" && <label>Description <input name="description" required maxLength={3000} /></label>}
      <label class="check"><input name="archive" type="checkbox" /> Copy its messages to the archive</label>
    </>
  );
}

function endOptions(form: FormData): EndOptions {
  return {
    ...(form.has("archive") && { archive: true }),
    ...(form.get("how") === "cleanup" && { cleanup: true }),
    ...(form.get("how") === "error" && { error: { code: Number(form.get("code")), description: String(form.get("description")) } }),
  };
}
