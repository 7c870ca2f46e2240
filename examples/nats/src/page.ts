// The parts that both pages show.
import { html, render, type TemplateResult } from "lit-html";
import { repeat } from "lit-html/directives/repeat.js";
import type { ConnectionState } from "./connect";
import type { Basket, Order } from "./ordering";

const CONNECTION: Record<ConnectionState, string> = {
  connecting: "Connecting…",
  connected: "Connected",
  reconnecting: "Interrupted. Reconnecting…",
  closed: "Not connected. Trying again shortly",
};

export const find = <T extends HTMLElement>(selector: string): T => document.querySelector(selector) as T;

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

/** The second click of a double click would repeat the action, or hit what the first has moved under the pointer. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2) return;
  event.preventDefault();
  event.stopPropagation();
}
addEventListener("click", ignoreSecondClick, { capture: true });

/** Runs what the user asked for, and shows why if it fails. Resolves with whether it has succeeded. */
export async function attempt(action: () => Promise<unknown>): Promise<boolean> {
  find("#problem").textContent = "";
  try {
    await action();
    return true;
  } catch (error) {
    showProblem(error as Error);
    return false;
  }
}

/** A button for an action that is done once. It can be pressed again only after a failure. */
export function button(text: string, action: () => Promise<unknown>): TemplateResult {
  async function press({ target }: { target: HTMLElement }): Promise<void> {
    if (target.ariaDisabled) return;
    target.ariaDisabled = "true";
    if (!(await attempt(action))) target.ariaDisabled = null;
  }
  return html`<button @click=${press}>${text}</button>`;
}

export const label = (text: string): TemplateResult => html`<span class="state">${text}</span>`;

export const orderItem = ({ body }: Order, state: string, detail: TemplateResult): TemplateResult =>
  html`<li data-state=${state}><span>${body.dish}</span>${detail}</li>`;

export function basketSection({ messages }: Basket, items: TemplateResult[], action?: TemplateResult): TemplateResult {
  // The first digits of an id are its time, so the last ones tell baskets apart.
  const name = messages[0].conversationId.slice(-4);
  return html`<section><header><h3>Basket ${name}</h3>${action}</header><ul>${items}</ul></section>`;
}

const list = find("#baskets");
/** The sections by handle: those that are stored, and those that are on the page. */
let stored: Map<string, TemplateResult> | undefined;
let shown = new Map<string, TemplateResult>();

/** While the pointer is on the list, each basket keeps its place, even a cleared one. Otherwise a click could hit the next one's button. */
function drawList(): void {
  if (!stored) return;
  shown = list.matches(":hover") ? new Map([...shown, ...stored]) : stored;
  // With these keys, a click or the focus on a button survives an update.
  const places = repeat(
    shown,
    ([handle]) => handle,
    ([handle, section]) => html`<div ?inert=${!stored?.has(handle)}>${section}</div>`,
  );
  render(shown.size > 0 ? places : "None yet.", list);
}
list.addEventListener("mouseleave", drawList);

export function showBaskets(baskets: Basket[], sectionOf: (basket: Basket) => TemplateResult): void {
  stored = new Map(baskets.map((basket) => [basket.handle, sectionOf(basket)]));
  drawList();
}
