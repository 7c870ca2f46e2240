// Finds the endpoints of a timeline, open or archived. Their messages are read later, page by page.
import type { ArchiveRow } from "../../body/messages.js";
import type { InspectorHook } from "../../features/inspector-hook.js";
import type { Broker } from "../../index.js";
import type { Subject } from "../context.js";
import { type Conversation, conversationOf, conversationsOf, listConversations } from "../conversations.js";
import type { FailureIndex } from "../failures.js";
import { errorText } from "../format.js";
import type { Monitor } from "../monitor.js";

export interface Group {
  id: string;
  service: string;
  state: unknown;
  /** Why its state could not be read. */
  error?: string;
}

export interface Outline {
  conversations: Conversation[];
  /** A row of each archived endpoint. */
  archived: ArchiveRow[];
  /** Of a group: all its archived rows, in queuing order. The archive itself lists one endpoint after another. */
  archivedRows?: ArchiveRow[];
  groups: Group[];
  failures: FailureIndex;
}

type Found = Omit<Outline, "failures">;

export const serviceOf = (row: ArchiveRow): string => (row.status === 3 ? row.fromService : row.serviceName);
export const farServiceOf = (row: ArchiveRow): string => (row.status === 3 ? row.serviceName : row.fromService);

const onePer = <T>(items: T[], key: (item: T) => string): T[] => [
  ...new Map(items.map((item) => [key(item), item])).values(),
];
const endpointsOf = (rows: ArchiveRow[]): ArchiveRow[] => onePer(rows, (row) => row.conversationHandle);

export class Outliner {
  readonly #broker: Broker;
  readonly #monitor: Monitor;
  readonly #hook: InspectorHook;
  readonly #subject: Subject;
  /** A conversation is found by its handle at once, but by its id only with a scan. */
  #handle: string | undefined;
  /** The archive has no index either, so what was found there is kept until it changes. */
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
    const open = await this.#open(given);
    const hasEndedSide = open === undefined || (open.isLocal && !open.isLane && open.sides.length === 1);
    const archived = hasEndedSide ? await this.#archived(given, open) : [];
    const groups = await Promise.all(
      onePer(open?.sides ?? [], (side) => side.endpoint.conversationGroupId).map(({ endpoint }) =>
        this.#withState(endpoint.conversationGroupId, endpoint.service),
      ),
    );
    for (const row of archived) groups.push({ id: row.conversationGroupId, service: serviceOf(row), state: undefined });
    return { conversations: open === undefined ? [] : [open], archived, groups };
  }

  async #open(given: string): Promise<Conversation | undefined> {
    const found = await conversationOf(this.#hook, this.#handle ?? given);
    if (found !== undefined || this.#handle !== undefined) return found;
    this.#handle = (await this.#broker.conversations({ conversationId: given }).first())?.conversationHandle;
    return this.#handle === undefined ? undefined : conversationOf(this.#hook, this.#handle);
  }

  /** A conversation has two endpoints at most, so its first and its last row name them. */
  #archived(given: string, open: Conversation | undefined): Promise<ArchiveRow[]> {
    return this.#fromArchive(given, async () => {
      const conversationId =
        open?.sides[0].endpoint.conversationId ??
        (await this.#broker.archive({ conversation: given as ArchiveRow["conversationHandle"] }).first())
          ?.conversationId ??
        given;
      const first = await this.#broker.archive({ conversationId }).first();
      const last = first && (await this.#broker.archive({ conversationId, reverse: true }).first());
      return first && last ? endpointsOf([first, last]) : [];
    });
  }

  async #group(id: string): Promise<Found> {
    const group = id as ArchiveRow["conversationGroupId"];
    const members = await listConversations(this.#broker, this.#hook, { group });
    const archivedRows = await this.#fromArchive(id, async () =>
      (await this.#broker.archive({ group }).toArray()).sort((one, other) => one.queuingOrder - other.queuingOrder),
    );
    const archived = endpointsOf(archivedRows);
    // The other side of an archived endpoint may still be open.
    const handles = archived.map((row) => row.conversationHandle);
    for await (const found of conversationsOf(this.#hook, handles)) if (found !== undefined) members.push(found);
    const conversations = onePer(members, ({ handles }) => handles[0]);
    const sides = conversations.flatMap(({ sides }) => sides);
    const service =
      sides.find(({ endpoint }) => endpoint.conversationGroupId === id)?.endpoint.service ??
      (archived[0] && serviceOf(archived[0]));
    const groups = service === undefined ? [] : [await this.#withState(id, service)];
    return { conversations, archived, archivedRows, groups };
  }

  async #fromArchive(name: string, read: () => Promise<ArchiveRow[]>): Promise<ArchiveRow[]> {
    const changes = this.#archiveChanges;
    const rows = this.#archive.get(name) ?? (await read());
    if (changes === this.#archiveChanges) this.#archive.set(name, rows);
    return rows;
  }

  /** A state that can't be decoded must not hide the messages. */
  #withState(id: string, service: string): Promise<Group> {
    return this.#hook.groupState(id).then(
      (state) => ({ id, service, state }),
      (error) => ({ id, service, state: undefined, error: errorText(error) }),
    );
  }
}
