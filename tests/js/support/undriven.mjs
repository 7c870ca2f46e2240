// Starts a headless browser on an address with no driver attached, because a driver changes how fast a page runs.
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import puppeteer from "puppeteer-core";
import { requireProgram } from "./programs.mjs";
import { flagOf, store } from "./stores.mjs";

/** @typedef {{ ended: Promise<string>, close: () => void }} Undriven `ended` gives the exit status and the last output */

const KEPT_OUTPUT = 1_000;

const FIREFOX_PREFS = {
  // Pop-ups open, and no tab is slowed down or stopped.
  "dom.disable_open_during_load": false,
  "dom.min_background_timeout_value": 0,
  "dom.min_background_timeout_value_without_budget_throttling": 0,
  "dom.timeout.enable_budget_timer_throttling": false,
  "dom.ipc.processPriorityManager.enabled": false,
  "dom.max_script_run_time": 0,
  "network.manage-offline-status": false,
  // A new profile does no work of its own.
  "app.normandy.enabled": false,
  "browser.aboutwelcome.enabled": false,
  "browser.newtab.preload": false,
  "browser.newtabpage.enabled": false,
  "browser.pagethumbnails.capturing_disabled": true,
  "browser.preonboarding.enabled": false,
  "browser.region.network.url": "",
  "browser.safebrowsing.update.enabled": false,
  "browser.shell.checkDefaultBrowser": false,
  "browser.startup.homepage_override.mstone": "ignore",
  "browser.translations.enable": false,
  "datareporting.healthreport.uploadEnabled": false,
  "datareporting.policy.dataSubmissionEnabled": false,
  "dom.ipc.processPrelaunch.enabled": false,
  "dom.push.connection.enabled": false,
  "extensions.update.enabled": false,
  "media.gmp-manager.updateEnabled": false,
  "network.captive-portal-service.enabled": false,
  "network.connectivity-service.enabled": false,
  "network.dns.disabled": true,
  "network.proxy.type": 0,
  "services.settings.server": "data:,#remote-settings-dummy/v1",
};

/** Chromium refuses to start as root with its sandbox. */
let hasSandbox = process.getuid?.() !== 0;

/** Each prepares the profile and gives the arguments. @type {Record<string, (profile: string, url: string) => string[] | Promise<string[]>>} */
const PREPARE = {
  chromium: (profile, url) =>
    puppeteer.defaultArgs({
      browser: "chrome",
      userDataDir: profile,
      args: [
        ...(hasSandbox ? [] : ["--no-sandbox"]),
        flagOf(store),
        "--disable-gpu",
        "--disable-component-update",
        "--no-proxy-server",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        url,
      ],
    }),
  firefox(profile, url) {
    const prefs = Object.entries(FIREFOX_PREFS).map(([key, value]) => `user_pref("${key}", ${JSON.stringify(value)});`);
    writeFileSync(join(profile, "user.js"), prefs.join("\n"));
    return ["--headless", "--no-remote", "--profile", profile, url];
  },
};

/**
 * The browser gets a new profile. Both are removed by `close`, or when this process exits.
 * @param {"chromium" | "firefox"} name
 * @param {string} url
 * @returns {Promise<Undriven>}
 */
export async function startUndriven(name, url) {
  const program = requireProgram(name);
  const profile = mkdtempSync(join(tmpdir(), "pocket-broker-bench-"));
  const child = spawn(program, await PREPARE[name](profile, url), {
    // In a process group of its own, it can be ended with all its children.
    detached: true,
    stdio: ["ignore", "ignore", "pipe"],
    // A killed browser leaves its temporary files. Firefox heeds services.settings.server only with the last variable.
    env: { ...process.env, TMPDIR: profile, MOZ_CRASHREPORTER_DISABLE: "1", MOZ_REMOTE_SETTINGS_DEVTOOLS: "1" },
  });
  let output = "";
  child.stderr.on("data", (text) => {
    output = (output + text).slice(-KEPT_OUTPUT);
    // A container may forbid what the sandbox needs. The next start does without it.
    if (/No usable sandbox|Failed to move to new namespace/.test(text)) hasSandbox = false;
  });
  const ended = new Promise((resolve) => {
    child.once("error", ({ message }) => resolve(message));
    child.once("exit", (code, signal) => resolve(`${signal ?? `exit code ${code}`}\n${output}`.trim()));
  });
  const close = () => {
    process.off("exit", close);
    try {
      process.kill(-child.pid, "SIGKILL");
    } catch {
      // It has ended already.
    }
    rmSync(profile, { recursive: true, force: true, maxRetries: 10 });
  };
  process.on("exit", close);
  return { ended, close };
}
