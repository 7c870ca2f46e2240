/** The builds of the package that a line can measure: ours, and the one that `run.mjs --against` names. */
import { OTHER, OURS } from "./measure.mjs";
import * as fetchEntry from "../pkg/dist/fetch.js";
import * as httpEntry from "../pkg/dist/http.js";
import * as mainEntry from "../pkg/dist/index.js";

/** @import { Broker } from "pocket-broker" */
/** @typedef {typeof fetchEntry & typeof httpEntry & typeof mainEntry} Build */

/** By the name of the side. @type {Record<string, Build>} */
export const BUILDS = { [OURS]: { ...fetchEntry, ...httpEntry, ...mainEntry } };

if (new URLSearchParams(location.search).has("against")) {
  const entries = ["fetch", "http", "index"].map((entry) => import(`/against/dist/${entry}.js`));
  BUILDS[OTHER] = Object.assign({}, ...(await Promise.all(entries)));
}

/** @template T @param {(build: Build, name: string) => T} make @returns {Record<string, T>} by the name of the side */
export const perBuild = (make) =>
  Object.fromEntries(Object.entries(BUILDS).map(([name, build]) => [name, make(build, name)]));

/**
 * Runs `work` with a new broker of each build, and deletes them.
 * @template T
 * @param {(brokers: Record<string, Broker>) => Promise<T>} work
 * @param {Parameters<Build["openBroker"]>[1]} options
 * @returns {Promise<T>}
 */
export async function withBrokers(work, options) {
  /** @type {Record<string, Broker>} */
  const brokers = {};
  try {
    for (const [name, { openBroker }] of Object.entries(BUILDS))
      brokers[name] = await openBroker(`bench-${crypto.randomUUID()}`, options);
    return await work(brokers);
  } finally {
    for (const [name, broker] of Object.entries(brokers)) {
      await broker.close();
      await BUILDS[name].deleteBroker(broker.name);
    }
  }
}
