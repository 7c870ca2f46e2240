import { registerSW } from "virtual:pwa-register";
import { attempt, find, ignoreSecondClick, onSubmit, setText } from "./dom";
import { currentSession, onSessionChange, signIn, signOut } from "./session";
import { openWorkspace } from "./workspace";

const signInForm = find<HTMLFormElement>("#sign-in");
/** The user whose records this page has opened. */
let opened: string | undefined;

function showSession(): void {
  const session = currentSession();
  // A reload leaves nothing of the previous user in the page.
  if (opened !== undefined && opened !== session?.user) {
    document.body.hidden = true;
    location.reload();
    return;
  }
  signInForm.hidden = session !== null && !session.isExpired;
  setText(find("#expired"), session?.isExpired ? "Your session has expired. Your work is saved on this device." : "");
  if (session?.isExpired) signInForm.scrollIntoView({ block: "nearest" });
  find("#account").hidden = session === null;
  setText(find("#user"), session?.name ?? "");
  if (session && opened === undefined) {
    opened = session.user;
    openWorkspace(session.user);
  }
}

addEventListener("click", ignoreSecondClick, { capture: true });
onSubmit(signInForm, () => signIn(new FormData(signInForm)));
find("#sign-out").addEventListener("click", () => attempt(signOut));
onSessionChange(showSession);
showSession();

// The user decides when to update, because the reload would lose a half-typed finding.
const update = registerSW({
  onNeedRefresh() {
    find("#update").hidden = false;
  },
});
find("#update button").addEventListener("click", () => attempt(update));
