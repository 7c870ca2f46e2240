import { PersistQueryClientProvider } from "@tanstack/react-query-persist-client";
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

/** The second click of a double click would repeat the action, or hit what the first has moved under the pointer. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2) return;
  event.preventDefault();
  event.stopPropagation();
}
addEventListener("click", ignoreSecondClick, { capture: true });

createRoot(document.getElementsByTagName("main")[0]).render(
  <PersistQueryClientProvider client={client} persistOptions={persistOptions}>
    <header>
      <h1>Tasks</h1>
      {rest.owner ? (
        <button type="button" onClick={signOut}>
          Sign out {rest.owner}
        </button>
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
