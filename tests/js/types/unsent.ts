// A full translation for 0.3.0 still compiles.
import type { UnsentState, UnsentTexts } from "pocket-broker/unsent";

type States = "offline" | "behind" | "sending" | "signIn" | "forbidden" | "failing" | "refused" | "unsure";
type Others = "heading" | "earlier" | "deletion" | "fix" | "retry" | "discard" | "confirm" | "error";
declare const released: Record<States | Others, string>;

export const texts: UnsentTexts = released;
export const states: Record<Exclude<UnsentState, "superseded">, string> = released;
