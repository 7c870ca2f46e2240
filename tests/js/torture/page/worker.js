importScripts("/pkg/dist/classic.js", "remote.js", "outbox.js", "load.js");

let isStarted = false;
addEventListener("message", (event) => {
  if (!isStarted) obey("worker", { begin, perform, ping, nextAhead, relayAll });
  isStarted = true;
  event.waitUntil(new Promise((resolve) => { setTimeout(resolve, 5_000); }));
});
