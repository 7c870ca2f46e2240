// A browser on a profile that outlives it, and its processes. Only descendants of the process that was started here are ever killed.
import { readFileSync, readdirSync } from "node:fs";
import { launch } from "../support/browsers.mjs";
import { startUndriven } from "../support/webkit.mjs";

/** A process for each tab, none in reserve, and background tabs at full speed. */
const OPTIONS = {
  chromium: { args: ["--disable-features=SpareRendererForSitePerProcess"] },
  firefox: { extraPrefsFirefox: { "dom.ipc.processPrelaunch.enabled": false, "dom.ipc.processCount.webCOOP+COEP": 50, "dom.min_background_timeout_value": 4 } },
};
/** Puppeteer turns Firefox's site isolation off. With these headers, tabs still leave the process of the page that opened them. */
export const HEADERS = { firefox: { "Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Embedder-Policy": "require-corp" } };
const ROLES = { renderer: /--type=renderer|[\0 ]tab\0*$|WebKitWebProcess/, network: /WebKitNetworkProcess/ };

/** Starts a browser that shows `url` and is not automated from then on. Resolves with its process id. */
export async function startBrowser(name, profile, url) {
  if (name === "webkit") return (await startUndriven(profile, ["--javascript-can-open-windows-automatically=true", url])).pid;
  const browser = await launch(name, { ...OPTIONS[name], userDataDir: profile });
  const [page] = await browser.pages();
  await page.goto(url);
  const { pid } = browser.process();
  await browser.disconnect();
  return pid;
}

function read(pid) {
  try {
    const [state, parent, ...rest] = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1).split(" ");
    // A zombie keeps its files and their locks until its last thread has gone.
    const threads = Number(rest[15]);
    return state === "Z" && threads <= 1 ? undefined : { pid, parent: Number(parent), command: readFileSync(`/proc/${pid}/cmdline`, "utf8") };
  } catch {
    return undefined; // It has ended.
  }
}

export const isRunning = (pid) => read(pid) !== undefined;

/** The ids of a browser's processes, parents first: all of them, or those with a role. */
export function processesOf(root, role) {
  const all = readdirSync("/proc").filter((entry) => /^\d+$/.test(entry)).flatMap((entry) => read(Number(entry)) ?? []);
  const family = all.filter(({ pid }) => pid === root);
  for (const { pid } of family) family.push(...all.filter(({ parent }) => parent === pid));
  return family.filter(({ command }) => role === undefined || ROLES[role].test(command)).map(({ pid }) => pid);
}

/** A negative id is a process group. */
export function kill(pid) {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if (error.code !== "ESRCH") throw error;
  }
}
