import { openBroker, watch } from "pocket-broker";
import { replay, toStoredRequest } from "pocket-broker/http";

const form = document.querySelector("form")!;
const output = document.querySelector("output")!;
const opening = openBroker("feedback", { definitions: { queues: { outbox: {} } } });

// Store each submission in IndexedDB, online or not.
form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const body = new URLSearchParams([...new FormData(form)] as string[][]); // with files: the FormData itself
  const request = await toStoredRequest(new Request(form.action, { method: "POST", body }));
  await (await opening).enqueue("outbox", request);
  form.reset();
});

// Send them in order. A failed request is retried, immediately when the network returns.
const broker = await opening;
broker.activate("outbox", replay());

// Show how many have not arrived and why, whichever tab added or sent them.
watch(broker, (views) => views.pending("outbox").toArray()).subscribe((unsent) => {
  if (unsent) output.value = `${unsent.length}. ${unsent[0]?.lastError ?? ""}`;
});
