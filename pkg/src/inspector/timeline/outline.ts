// Finds the endpoints of a timeline, open or archived. Their messages are read later, page by page.
import type { ArchiveRow, BrokerHooks, InspectedConversation } from "../../broker/add-on.js";
import { type Broker, type GroupId, type Handle, SystemMessage } from "../../broker/index.js";
import type { Subject } from "../context.js";
import { type Conversation, conversationsOf, isOpen, listConversations } from "../conversations.js";
import type { FailureIndex } from "../failures.js";
import { errorText, isSystemType } from "../format.js";
import type { Monitor } from "../monitor.js";
import { isOutbound } from "./steps.js";

export interface Group {
  id: string;
  service: string;
  state: unknown;
  /** Why its state could not be read. */
  error?: string;
}

/** An archived endpoint. */
export interface Archived {
  /** Its last row. */
  row: ArchiveRow;
  /** The initiator's and the target's. */
  handles: string[];
  isInitiator: boolean;
  /** Whether the archive has what it received and what it sent, from the first message on. Undefined if its rows do not tell. */
  hasReceived: boolean | undefined;
  hasSent: boolean | undefined;
}

/** All that a timeline shows besides its messages. */
export interface Outline {
  conversations: Conversation[];
  archived: Archived[];
  /** Of both sides of every conversation, also of those that have left nothing but a failed message. */
  handles: string[];
  /** An archived Error. */
  error: ArchiveRow | undefined;
  /** Of a group: all its archived rows, in queuing order. The archive itself lists one endpoint after another. */
  archivedRows?: ArchiveRow[];
  groups: Group[];
  failures: FailureIndex;
}

/** Rows that are read at each end of an archived endpoint. Only timers and retried messages can follow an Error. */
const END_ROWS = 32;

type Found = Omit<Outline, "failures">;

export const serviceOf = (row: ArchiveRow): string => (isOutbound(row) ? row.fromService : row.serviceName);
export const farServiceOf = (row: ArchiveRow): string => (isOutbound(row) ? row.serviceName : row.fromService);

const onePer = <T>(items: T[], key: (item: T) => string): T[] => [
  ...new Map(items.map((item) => [key(item), item])).values(),
];
const isError = (row: ArchiveRow): boolean => row.messageTypeName === SystemMessage.Error;
export const hasState = ({ state, error }: Group): boolean => state !== undefined || error !== undefined;

/** `first` are an endpoint's first rows, and `wantsSent` picks a direction. Messages are lost from the start, so the first one tells. */
function hasStart(first: ArchiveRow[], wantsSent: boolean): boolean | undefined {
  // The broker's own messages are in no sequence.
  const numbered = first.filter((row) => isOutbound(row) || !isSystemType(row.messageTypeName));
  const rows = numbered.filter((row) => isOutbound(row) === wantsSent);
  if (rows.length > 0) return rows.some((row) => row.messageSequenceNumber === 0);
  // Dropped messages and a sent Error are archived also by a queue that keeps nothing else.
  return numbered.some((row) => row.cause === null && !isError(row)) || undefined;
}

/** Reads the outline of one subject, again after each change. */
export class OutlineReader {
  readonly #broker: Broker;
  readonly #monitor: Monitor;
  readonly #hook: BrokerHooks;
  readonly #subject: Subject;
  /** A conversation is found by its handle at once, but by its id only with a scan. */
  #handle: string | undefined;
  /** What was found in the archive is kept until that changes. */
  readonly #archive = new Map<string, ArchiveRow[]>();
  #archiveChanges = 0;

  constructor(broker: Broker, monitor: Monitor, subject: Subject) {
    this.#broker = broker;
    this.#monitor = monitor;
    this.#hook = monitor.hook;
    this.#subject = subject;
  }

  archiveChanged(): void {
    this.#archive.clear();
    this.#archiveChanges += 1;
  }

  async read(): Promise<Outline> {
    const subject = this.#subject;
    const found = "group" in subject ? this.#group(subject.group) : this.#conversation(subject.conversation);
    return { ...(await found), failures: await this.#monitor.failures.read() };
  }

  async #conversation(given: string): Promise<Found> {
    const found = await this.#find(given);
    const open = isOpen(found) ? found : undefined;
    // An open side has archived rows too, if messages were dropped or its queue has `archive`.
    const rows = await this.#fromArchive(given, () => this.#archivedRows(found, given));
    const { archived } = await this.#endpointsOf(rows);
    const owners = [
      ...(open?.sides ?? []).map(({ endpoint }) => ({ ...endpoint, id: endpoint.conversationGroupId })),
      ...archived.map(({ row, isInitiator }) => ({
        id: row.conversationGroupId,
        service: serviceOf(row),
        isInitiator,
      })),
    ];
    const groups: Group[] = [];
    for (const { id, service, isInitiator } of onePer(owners, (owner) => owner.id)) {
      const group = await this.#withState(id, service);
      const members = await this.#broker.conversations({ group: id as GroupId }).toArray();
      // Most targets are alone in a group that says nothing more.
      if (isInitiator || owners.length === 1 || members.length > 1 || hasState(group)) groups.push(group);
    }
    const handles = archived[0]?.handles ?? found?.handles ?? [];
    return { conversations: open ? [open] : [], archived, handles, groups, error: rows.find(isError) };
  }

  async #find(given: string): Promise<InspectedConversation | null | undefined> {
    const [found] = await this.#hook.conversations([this.#handle ?? given]);
    if (isOpen(found) || this.#handle !== undefined) return found;
    this.#handle = (await this.#broker.conversations({ conversationId: given }).first())?.conversationHandle;
    return this.#handle === undefined ? found : this.#find(given);
  }

  /**
   * The first and the last rows of each archived endpoint, which include any Error.
   */
  async #archivedRows(found: InspectedConversation | null | undefined, given: string): Promise<ArchiveRow[]> {
    const first = (filter: Parameters<Broker["archive"]>[0]): Promise<ArchiveRow | undefined> =>
      this.#broker.archive(filter).first();
    let one = await first({ conversationId: found?.sides[0]?.endpoint.conversationId ?? given });
    for (const handle of isOpen(found) ? [] : (found?.handles ?? []))
      one ??= await first({ conversation: handle as Handle });
    if (one === undefined) return [];
    const [named] = await this.#hook.conversations([one.conversationHandle]);
    const rows: ArchiveRow[] = [];
    for (const conversation of (named?.handles ?? []) as Handle[]) {
      const end = (reverse: boolean): Promise<ArchiveRow[]> =>
        this.#broker.archive({ conversation, reverse, limit: END_ROWS }).toArray();
      const head = await end(false);
      rows.push(...head, ...(head.length < END_ROWS ? [] : (await end(true)).reverse()));
    }
    return rows;
  }

  /** The endpoints of archived rows, and the conversations among theirs whose other side is still open. */
  async #endpointsOf(rows: ArchiveRow[]): Promise<{ archived: Archived[]; open: Conversation[] }> {
    const each = onePer(rows, (row) => row.conversationHandle);
    const found = await conversationsOf(
      this.#hook,
      each.map((row) => row.conversationHandle),
    );
    const firsts = new Map<string, ArchiveRow[]>();
    for (const row of rows) {
      const first = firsts.get(row.conversationHandle) ?? [];
      if (first.length < END_ROWS) firsts.set(row.conversationHandle, [...first, row]);
    }
    const archived = each.map((row, index): Archived => {
      const handles: string[] = found[index]?.handles ?? [row.conversationHandle];
      const first = firsts.get(row.conversationHandle) ?? [];
      const isInitiator = handles[0] === row.conversationHandle;
      return { row, handles, isInitiator, hasReceived: hasStart(first, false), hasSent: hasStart(first, true) };
    });
    return { archived, open: found.filter(isOpen) };
  }

  async #group(id: string): Promise<Found> {
    const group = id as GroupId;
    const members = await listConversations(this.#broker, this.#hook, { group });
    const archivedRows = await this.#fromArchive(id, async () =>
      (await this.#broker.archive({ group }).toArray()).sort((one, other) => one.queuingOrder - other.queuingOrder),
    );
    const { archived, open } = await this.#endpointsOf(archivedRows);
    const conversations = onePer([...members, ...open], ({ handles }) => handles[0]);
    const sides = conversations.flatMap(({ sides }) => sides);
    const service =
      sides.find(({ endpoint }) => endpoint.conversationGroupId === id)?.endpoint.service ??
      (archivedRows[0] && serviceOf(archivedRows[0]));
    const groups = service === undefined ? [] : [await this.#withState(id, service)];
    const handles = [...new Set([...conversations, ...archived].flatMap(({ handles }) => handles))];
    return { conversations, archived, archivedRows, handles, groups, error: archivedRows.find(isError) };
  }

  async #fromArchive(name: string, read: () => Promise<ArchiveRow[]>): Promise<ArchiveRow[]> {
    const changes = this.#archiveChanges;
    const rows = this.#archive.get(name) ?? (await read());
    if (changes === this.#archiveChanges) this.#archive.set(name, rows);
    return rows;
  }

  /** A state that can't be decoded must not hide the messages. */
  async #withState(id: string, service: string): Promise<Group> {
    const [state] = await this.#hook.groupStates([id]);
    if (state?.status === "rejected") return { id, service, state: undefined, error: errorText(state.reason) };
    return { id, service, state: state?.value };
  }
}
