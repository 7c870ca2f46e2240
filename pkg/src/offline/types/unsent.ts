/** The states of an unsent row of `<pocket-unsent>`. "behind" is any other wait, as for an earlier change. */
export type UnsentState =
  "offline" | "behind" | "sending" | "signIn" | "forbidden" | "failing" | "refused" | "unsure" | "superseded";

/**
 * The texts of `<pocket-unsent>`. The names from `offline` to `sent` are the states of a row.
 *
 * | Name | Default |
 * |---|---|
 * | `offline` | Waiting for a connection. |
 * | `behind` | Waiting to be sent. |
 * | `sending` | Being sent… |
 * | `signIn` | Waiting for you to sign in. |
 * | `forbidden` | Not allowed. You may need to sign in. |
 * | `failing` | The server keeps failing. |
 * | `refused` | This change was refused. |
 * | `unsure` | It may have been saved. Check before you retry. |
 * | `superseded` | A newer change has replaced this one. |
 * | `sent` | Sent. |
 * | `earlier` | An earlier try may have been saved. |
 * | `heading`, `deletion` | Unsent changes, Delete |
 * | `retry`, `discard`, `fix` | Retry, Discard, Fix |
 * | `confirm` | Discard this change? |
 * | `discarding` | Discarding… |
 * | `held` | It is being sent. Try again later. |
 * | `sentHeading` | Sent changes |
 * | `reopen`, `dismiss`, `dismissAll` | Open again, Dismiss, Dismiss all sent |
 * | `more`, `fewer` | Show all, Show fewer |
 * | `left` | The form may lack these values: |
 * | `stale` | This page lacks your change. Saving may undo it. |
 * | `fill` | Fill it in |
 * | `engine` | This site's offline support can't start. |
 * | `error` | That did not work. Try again. |
 *
 * To show `signIn` yourself, throw `SignInRequired` from your `headers` function. If a change may have been applied, the element adds `earlier`
 * to its refused row and to the question `confirm`, because discarding undoes nothing on the server.
 */
export type UnsentTexts = Record<
  | Exclude<UnsentState, "superseded">
  | "heading"
  | "earlier"
  | "deletion"
  | "fix"
  | "retry"
  | "discard"
  | "confirm"
  | "error",
  string
> &
  Partial<
    Record<
      | "superseded"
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
