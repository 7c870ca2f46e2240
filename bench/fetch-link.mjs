/** Lines of `pocket-broker/fetch`: on a first visit, a write meets a dead link, and then the link returns. */
import { deleteBroker } from "pocket-broker";
import { check, once } from "./measure.mjs";

const LIMIT_MS = 1_000;
/** Milliseconds from "queued" until the link returns. */
const OUTAGE = 2_500;

/** @returns {Promise<import("./first-visit/link-server.mjs").Arrival>} */
async function visit() {
  const name = `bench-${crypto.randomUUID()}`;
  const base = `/bench-link/${name}`;
  /** @param {"down" | "up" | "arrival"} command @returns {Promise<Response>} */
  const link = (command) => fetch(`${base}/${command}`, { method: "POST", signal: AbortSignal.timeout(90_000) });
  const frame = Object.assign(document.createElement("iframe"), { hidden: true, src: `${base}/app/link.html?${name}` });
  try {
    await new Promise((resolve) => {
      frame.onload = resolve;
      document.body.append(frame);
    });
    await link("down");
    check(await frame.contentWindow.save("soup"), true, "that the write is queued");
    await new Promise((resolve) => setTimeout(resolve, OUTAGE));
    await link("up");
    frame.contentWindow.dispatchEvent(new Event("online"));
    const arrival = await (await link("arrival")).json();
    check(arrival.body, "soup", "what has arrived");
    return arrival;
  } finally {
    frame.remove();
    await deleteBroker(name);
  }
}

export const LINES = [
  {
    id: "fetch-link-returns",
    title: "from the link's return until the server has a first visit's queued write, at 400 kbit/s and 150 ms",
    against: `a limit of ${LIMIT_MS} ms`,
    goal: 1,
    floor: 1,
    run: async () => once(LIMIT_MS, (await visit()).ms),
  },
];
