// The parts that both pages show.
import type { ConnectionState } from "./connect";
import type { Basket, Order } from "./ordering";

const CONNECTION: Record<ConnectionState, string> = {
  connecting: "Connecting…",
  connected: "Connected",
  reconnecting: "Interrupted. Reconnecting…",
  closed: "Not connected. Trying again shortly",
};

export const find = <T extends HTMLElement>(selector: string): T => document.querySelector(selector) as T;

/** A string among the children becomes text, never markup. */
function element(tag: string, ...children: (Node | string)[]): HTMLElement {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** The demo sign-in: the account that the address names, or else the page's first. */
export function signIn(): string {
  const links = [...document.querySelectorAll<HTMLAnchorElement>("nav a")];
  const link = links.find(({ search }) => search === location.search) ?? links[0];
  link.ariaCurrent = "true";
  return link.text;
}

export function showProblem(error: Error): void {
  find("#problem").textContent = error.message;
}

export function showConnection(state: ConnectionState, reason?: string): void {
  find("#connection").dataset.state = state;
  find("#connection").textContent = CONNECTION[state] + (reason ? ` (${reason})` : "");
}

export function button(text: string, action: () => Promise<unknown>): HTMLElement {
  const made = element("button", text);
  made.addEventListener("click", () => action().catch(showProblem));
  return made;
}

export const label = (text: string): HTMLElement => Object.assign(element("span", text), { className: "state" });

export function orderItem({ body }: Order, state: string, detail: HTMLElement): HTMLElement {
  const item = element("li", element("span", body.dish), detail);
  item.dataset.state = state;
  return item;
}

export function basketSection({ messages }: Basket, items: HTMLElement[], ...actions: HTMLElement[]): HTMLElement {
  // The first digits of an id are its time, so the last ones tell baskets apart.
  const title = element("h3", `Basket ${messages[0].conversationId.slice(-4)}`);
  return element("section", element("header", title, ...actions), element("ul", ...items));
}
