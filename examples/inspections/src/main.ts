import { registerSW } from "virtual:pwa-register";
import { attempt, clearProblem, find, ignoreSecondClick, onSubmit, press, setText } from "./dom";
import { currentSession, onSessionChange, signIn, signOut } from "./session";
import { openWorkspace } from "./workspace";

const signInForm = find<HTMLFormElement>("#sign-in");
const signOutButton = find("#sign-out");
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
  // After a sign-in in another tab, this one's failed attempt no longer matters.
  if (signInForm.hidden) clearProblem();
  setText(find("#expired"), session?.isExpired ? "The server asks you to sign in again. Your work is saved here." : "");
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
signOutButton.addEventListener("click", () => press(signOutButton, signOut));
onSessionChange(showSession);
showSession();

// The user decides when to update, because the reload would lose a half-typed finding.
const update = registerSW({
  onNeedRefresh() {
    find("#update").hidden = false;
  },
});
find("#update button").addEventListener("click", () => attempt(update));
