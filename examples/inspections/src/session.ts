// Remembers who signed in, for all tabs, so that the app opens offline. The server trusts only its cookie.
const KEY = "inspections session";
const changes = new EventTarget();

export interface Session {
  /** The user's id on the server. */
  user: string;
  name: string;
  isExpired?: boolean;
}

export function currentSession(): Session | null {
  return JSON.parse(localStorage.getItem(KEY) ?? "null");
}

function setSession(session: Session | null): void {
  localStorage.setItem(KEY, JSON.stringify(session));
  changes.dispatchEvent(new Event("change"));
}

/** Calls `listener` after a change in any tab. */
export function onSessionChange(listener: () => void): void {
  changes.addEventListener("change", listener);
  addEventListener("storage", ({ key }) => {
    if (key === KEY || key === null) listener();
  });
  // A page in the back/forward cache misses `storage` events.
  addEventListener("pageshow", ({ persisted }) => {
    if (persisted) listener();
  });
}

export function isSignedIn(user: string): boolean {
  const session = currentSession();
  return session?.user === user && !session.isExpired;
}

export function markExpired(user: string): void {
  const session = currentSession();
  if (session?.user === user) setSession({ ...session, isExpired: true });
}

/** Django changes the token at each sign-in, so it is never stored with a request. */
export function csrfToken(): string {
  return document.cookie.match(/(?:^|; )csrftoken=([^;]*)/)?.[1] ?? "";
}

async function call(method: string, success: number, body?: FormData): Promise<Response> {
  // On a dead link, a request can hang for minutes.
  const signal = AbortSignal.timeout(10_000);
  const headers = { "X-CSRFToken": csrfToken() };
  const response = await fetch("/api/session", { method, body, headers, signal }).catch(() => {
    throw new Error("The server did not answer. Signing in and out needs a connection.");
  });
  if (response.status === 400) throw new Error((await response.json()).detail);
  // `response.ok` is not enough, because the login page of a Wi-Fi network answers 200 too.
  if (response.status !== success) {
    throw new Error(`Unexpected answer (${response.status}). Check your connection, and try again.`);
  }
  return response;
}

export async function signIn(credentials: FormData): Promise<void> {
  await call("GET", 204); // Sets the CSRF cookie.
  const response = await call("POST", 200, credentials);
  setSession(await response.json());
}

export async function signOut(): Promise<void> {
  await call("GET", 204);
  await call("DELETE", 204);
  setSession(null);
}
