// Where the user is, and what they have chosen in the other views. On request it is mirrored in the page's address.
import { safely } from "../shared/errors.js";
import { CHOICES, type Choice, type Place, VIEW_NAMES } from "./context.js";

const isList = ({ timeline, run }: Place): boolean => timeline === undefined && run === undefined;

function addressOf(place: Place): string {
  const { view, timeline, run } = place;
  const choices = CHOICES.flatMap((name) => (place[name] ? [[name, place[name]]] : []));
  const fields = Object.entries({ view, ...timeline, ...(run && { saga: run.saga, run: run.id }) });
  return `#${new URLSearchParams([...fields, ...choices])}`;
}

/** Undefined if it names no view. Each view checks its own choices. */
function placeAt(address: string): Place | undefined {
  const fields = Object.fromEntries(new URLSearchParams(address.slice(1)));
  const { conversation, group, saga, run } = fields;
  const view = VIEW_NAMES.find((name) => name === fields["view"]);
  if (view === undefined) return undefined;
  const place: Place = { view, ...Object.fromEntries(CHOICES.map((name) => [name, fields[name]])) };
  if (saga && run !== undefined) return { ...place, run: { saga, id: run } };
  if (conversation) return { ...place, timeline: { conversation } };
  return group ? { ...place, timeline: { group } } : place;
}

export class Navigation {
  place: Place;
  /** Counts the moves. Each starts its view afresh. */
  visit = 0;

  readonly #hasHistory: boolean;
  readonly #notify: () => void;
  readonly #stop = new AbortController();
  /** The places that links have led through since a tab was chosen. */
  #trail: Place[] = [];
  /** Of each view its list, and after it the timeline that was open instead. */
  #remembered: Place[] = [];

  /** With `hasHistory`, the page's address goes before `start`. */
  constructor(start: Place, hasHistory: boolean, notify: () => void) {
    this.#hasHistory = hasHistory;
    this.#notify = notify;
    this.place = start;
    if (hasHistory) {
      const addressed = (): Place => placeAt(location.hash) ?? start;
      const stored: unknown = history.state?.inspector;
      if (Array.isArray(stored)) this.#remembered = stored.flatMap((address) => placeAt(String(address)) ?? []);
      this.place = addressed();
      addEventListener("popstate", () => this.#move(addressed(), [], "replaceState"), { signal: this.#stop.signal });
    }
    this.#remember(this.place);
  }

  /** Where `back` leads: to the place before a link was followed, or else to the view's list. */
  get previous(): Place {
    return this.#trail.at(-1) ?? this.#listOf(this.place.view);
  }

  follow(link: Place): void {
    this.#move(link, [...this.#trail, this.place], "pushState");
  }

  back(): void {
    this.#move(this.previous, this.#trail.slice(0, -1), "pushState");
  }

  /** Shows a view as it was left. The tab of an open timeline leads to its list. */
  open(view: Place["view"]): void {
    const last = this.#remembered.filter((place) => place.view === view).at(-1);
    if (view !== this.place.view) this.#move(last ?? { view }, [], "pushState");
    else if (!isList(this.place)) this.#move(this.#listOf(view), [], "pushState");
  }

  choose(name: Choice, value: string): void {
    this.#show({ ...this.place, [name]: value }, "replaceState");
  }

  stop(): void {
    this.#stop.abort();
  }

  #listOf(view: Place["view"]): Place {
    return this.#remembered.find((place) => place.view === view && isList(place)) ?? { view };
  }

  #remember({ selected: _, ...place }: Place): void {
    const stays = (other: Place): boolean => other.view !== place.view || (isList(other) && !isList(place));
    this.#remembered = [...this.#remembered.filter(stays), place];
  }

  #move(to: Place, trail: Place[], write: "pushState" | "replaceState"): void {
    this.#trail = trail;
    this.visit += 1;
    this.#show(to, write);
  }

  #show(place: Place, write: "pushState" | "replaceState"): void {
    this.place = place;
    this.#remember(place);
    if (this.#hasHistory) {
      // A bare fragment would be resolved against the page's <base>.
      const url = new URL(addressOf(place), location.href);
      // Safari and Firefox throw if the address changes too often. The next change catches up.
      safely(() => history[write]({ inspector: this.#remembered.map(addressOf) }, "", url));
    }
    this.#notify();
  }
}
