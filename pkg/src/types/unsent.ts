/** The states of an unsent row of `<pocket-unsent>`. "behind" is any other wait, as for an earlier change. */
export type UnsentState = "offline" | "behind" | "sending" | "signIn" | "forbidden" | "failing" | "refused" | "unsure";

/** The words of `<pocket-unsent>`. docs/unsent.md lists the defaults. */
export type UnsentTexts = Record<
  UnsentState | "heading" | "earlier" | "deletion" | "fix" | "retry" | "discard" | "confirm" | "error",
  string
> &
  Partial<
    Record<
      | "sent"
      | "sentHeading"
      | "reopen"
      | "dismiss"
      | "dismissAll"
      | "more"
      | "fewer"
      | "left"
      | "stale"
      | "fill"
      | "discarding"
      | "held"
      | "engine",
      string
    >
  >;
