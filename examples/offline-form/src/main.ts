import { openBroker, watch } from "pocket-broker";
import { replay, toStoredRequest } from "pocket-broker/http";

const form = document.querySelector("form")!;
const output = document.querySelector("output")!;
const broker = await openBroker("feedback", { definitions: { queues: { outbox: {} } } });

// Store each submission in IndexedDB, online or not.
form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const body = new URLSearchParams([...new FormData(form)] as string[][]); // with files: the FormData itself
  const request = new Request(form.action, { method: "POST", body });
  await broker.enqueue("outbox", await toStoredRequest(request));
  form.reset();
});

// Send them in order. A failed request is retried, immediately when the network returns.
broker.activate("outbox", replay());

// Show how many are waiting, whichever tab added or sent them.
const waiting = watch(broker, (views) => views.count("outbox"));
waiting.subscribe(() => { output.value = String(waiting.getSnapshot()); });
