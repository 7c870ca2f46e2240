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
  const response = await offline.fetch(form.action, { method: "POST", headers: { Accept: "text/html, */*" }, body }).catch(console.error);
  form.inert = false;
  form.querySelector("input")?.focus();
  if (!response?.headers.get("Content-Type")?.includes("html")) return response?.ok ? form.reset() : alert("That was not saved.");
  history.replaceState(null, "", response.url); // only the server's page says whether it was saved
  document.body = new DOMParser().parseFromString(await response.text(), "text/html").body;
});
