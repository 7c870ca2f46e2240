// A stand-in for your sign-in. There are no passwords: the account's name is its token.
const KEY = "notes account";

/** The account that is signed in, in all tabs. */
export function currentAccount(): string | null {
  return localStorage.getItem(KEY);
}

export function setAccount(account: string | null): void {
  if (account === null) localStorage.removeItem(KEY);
  else localStorage.setItem(KEY, account);
}

/** Sends a request with the token of `account`, or not at all if that account has signed out. */
export async function fetchAs(account: string, input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
  if (currentAccount() !== account) throw new Error("Signed out.");
  const request = new Request(input, init);
  request.headers.set("Authorization", `Bearer ${account}`);
  return fetch(request);
}
