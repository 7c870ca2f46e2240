import { createOfflineFetch } from "pocket-broker/fetch";
import { forms } from "pocket-broker/forms";
import "pocket-broker/unsent";

const offline = createOfflineFetch("feedback", { match: "/api/feedback", ...forms() });
document.querySelector("pocket-unsent")!.offline = offline;

// The second click of a double click may come after the answer, and would submit the form of the server's page.
addEventListener("click", (event) => { if (event.detail > 1) event.preventDefault(); });

addEventListener("submit", async (event) => {
  const form = event.target as HTMLFormElement;
  if (form.id !== "feedback") return;
  event.preventDefault();
  if (form.inert) return; // a double click submits once
  form.inert = true;
  const body = new URLSearchParams([...new FormData(form)] as string[][]); // with files: the FormData itself
  await offline.fetch(form.action, { method: "POST", headers: { Accept: "text/html, */*" }, body })
    .then((response) => show(response, form))
    .catch((error) => alert(`It is not known whether that was saved. ${error.message}`));
  form.inert = false;
  form.querySelector("input")?.focus();
});

async function show(response: Response, form: HTMLFormElement) {
  const isPage = response.headers.get("Content-Type")?.includes("html");
  if (response.ok && !isPage) return form.reset();
  // The link may die in the middle of the answer.
  const text = await new Response(response.body?.pipeThrough(new TransformStream(), { signal: AbortSignal.timeout(30_000) })).text();
  if (!isPage) return alert(`The server answered ${response.status}. ${text}`);
  history.replaceState(null, "", response.url); // only the server's page says whether it was saved
  document.body = new DOMParser().parseFromString(text, "text/html").body;
}
