// examples/inspections on its own servers, and the states that it shows for a record.
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { proxyTo } from "../../js/fixtures/tcp-proxy.mjs";
import { ROOT } from "../../js/support/paths.mjs";
import { open } from "../../packaging/support/browser.mjs";
import { newDatabase } from "./inspections-database.mjs";
import { signIn } from "./inspections-page.mjs";
import { project, start } from "./project.mjs";

export const folder = await project("../../examples/inspections");
export const { scripts } = JSON.parse(await readFile(join(ROOT, "examples/inspections/package.json"), "utf8"));

/** Requests fail on purpose. The app does not listen to `message-failed`, so a refusal is logged. */
export const allow = [
  "/api/",
  "/icon.svg",
  "/manifest.webmanifest",
  /UnrecoverableError: The server answered (400|404|415)/,
];

export const SENT = "Sent.";
export const OFFLINE = "Waiting. Will be sent when you are online.";
export const SIGNED_OUT = "Waiting. Will be sent when you sign in.";
export const UNREACHABLE = "Waiting. The last attempt failed. Will try again.";
export const IN_DOUBT = "Refused. An earlier attempt may have been saved. Discard does not delete it from the server.";
export const WRONG_FORMAT = "Refused. Only JPEG and PNG photos are accepted.";

/** @type {(state: string, ...texts: string[]) => string[]} */
export const all = (state, ...texts) => texts.map((text) => `${text}: ${state}`);

/**
 * Starts the example with an empty database behind a network that can be cut, and signs in.
 * @param {import("node:test").TestContext} t
 * @param {typeof open} [opening]
 */
export async function begin(t, opening = open) {
  const database = newDatabase(folder);
  const server = await start(t, folder, `env PORT=0 PYTHON=python ${database.env} ${scripts.start}`);
  const network = await proxyTo(server.url);
  t.after(network.close);
  const page = await opening(t, network.url, {
    allow,
    before: (loading) => loading.setViewport({ width: 390, height: 844 }),
  });
  page.on("dialog", (dialog) => dialog.accept());
  // From here on the engine comes from the precache, so a cut cannot break its first load.
  await page.waitForFunction(() => navigator.serviceWorker.controller, { polling: 20 });
  await signIn(page, "inspector");
  await page.waitForSelector("#work", { visible: true });
  return {
    ...database,
    page,
    network,
    inspections: () =>
      database.sql(
        "select username, site from inspections_inspection i join auth_user u on u.id = user_id order by i.id",
      ),
    findings: () =>
      database.sql(
        "select site, text from inspections_finding f join inspections_inspection i on i.id = inspection_id order by f.id",
      ),
  };
}
