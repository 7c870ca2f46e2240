import { useMutation } from "@tanstack/react-query";
import { PersistQueryClientProvider } from "@tanstack/react-query-persist-client";
import type { ReactNode } from "react";
import { createRoot } from "react-dom/client";
import { rest } from "./api";
import { client, persistOptions } from "./client";
import { List } from "./list";

function signIn(user: string): void {
  localStorage.setItem("user", user);
  location.reload();
}

async function signOut(): Promise<void> {
  const left = await rest.offline.flush({ timeout: 2000 });
  if (left > 0 && !confirm("Some changes stay on this device until you sign in again. Sign out?")) return;
  localStorage.removeItem("user");
  location.reload();
}

function SignOut(): ReactNode {
  const { mutate, isPending, error } = useMutation({ mutationFn: signOut });
  return (
    <>
      {error && <p role="alert">{error.message}</p>}
      <button type="button" aria-disabled={isPending} onClick={() => isPending || mutate()}>
        {isPending ? "Signing out…" : `Sign out ${rest.owner}`}
      </button>
    </>
  );
}

let firstClicked: Element | null = null;

/**
 * The second click of a double click would repeat the action, or hit what the first has moved under the pointer.
 * It counts only if both are on the same control of the class "repeatable".
 */
function ignoreSecondClick(event: MouseEvent): void {
  const control = (event.target as Element).closest(".repeatable");
  if (event.detail < 2) firstClicked = control;
  if (event.detail < 2 || (control && control === firstClicked)) return;
  event.preventDefault();
  event.stopPropagation();
}
addEventListener("click", ignoreSecondClick, { capture: true });

createRoot(document.getElementsByTagName("main")[0]).render(
  <PersistQueryClientProvider client={client} persistOptions={persistOptions}>
    <header>
      <h1>Tasks</h1>
      {rest.owner ? (
        <SignOut />
      ) : (
        ["home", "work"].map((user) => (
          <button type="button" key={user} onClick={() => signIn(user)}>
            Sign in as {user}
          </button>
        ))
      )}
    </header>
    {rest.owner && <List />}
  </PersistQueryClientProvider>,
);
