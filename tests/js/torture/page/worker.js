importScripts("/pkg/dist/classic.js", "remote.js", "load.js");

let isStarted = false;
addEventListener("message", (event) => {
  if (!isStarted) obey("worker", { begin, perform, ping });
  isStarted = true;
  event.waitUntil(new Promise((resolve) => { setTimeout(resolve, 5_000); }));
});
