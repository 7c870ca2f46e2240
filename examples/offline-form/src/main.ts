import { createOfflineFetch } from "pocket-broker/fetch";

const form = document.querySelector("form")!;
const offline = createOfflineFetch("feedback", { match: form.action });

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  if (form.inert) return; // a double click submits once
  form.inert = true;
  const body = new URLSearchParams([...new FormData(form)] as string[][]); // with files: the FormData itself
  const headers = { Accept: "text/html, */*" }; // without this, SvelteKit answers 200 to an invalid form
  const response = await offline.fetch(form.action, { method: "POST", headers, body }).catch(console.error);
  form.inert = false;
  form.querySelector("input")?.focus();
  if (response?.redirected) form.error.value = `Check at ${response.url} whether that was saved.`; // it may be a sign-in page
  else if (response?.ok) form.reset(); // the server has it, or it is queued
  else form.error.value = "That was not saved. Please check it and try again.";
});

offline.unsent.subscribe((all) => {
  if (all) document.querySelector("output")!.value = `${all.length} unsent, of which ${all.filter(({ state }) => state === "failed").length} failed`;
});
