// A form that is given up and sent again may be saved twice, so it is given up only if the link has failed under it.
import { TIMEOUT, timeToUpload } from "../http/settings.js";
import { withReason } from "../util/failures.js";
import { sleep } from "../../shared/waiting.js";
import { isAnswering } from "./probe.js";
import { mayRepeat, type Site } from "./site.js";

// All in milliseconds.
export const LONGEST_WAIT = 300_000;
const FIRST_PROBE = 2_000;
const BETWEEN_PROBES = 5_000;
const PROBE_TIMEOUT = 20_000;
/** A gateway that ends a request after so long has waited for the server, which may still be saving. */
const CUT_OFF = 20_000;

const unsure = (why: string): Error =>
  withReason("unsure", new Error(`${why}, so the form may or may not have been saved.`));

/** Rejects with the reason "unsure" if the form must not be repeated. */
export async function awaitAnswer(
  site: Site,
  url: string,
  { body, headers }: Pick<RequestInit, "body" | "headers">,
  answer: Promise<Response>,
): Promise<Response> {
  const began = performance.now();
  const upload = timeToUpload(new Blob([body as BlobPart]).size);
  const over = new AbortController();
  const { signal } = over;
  let hasLink = true;
  let hadLink = false;

  const probe = async (pause: number, timeout: number): Promise<boolean> => {
    await sleep(pause, signal);
    signal.throwIfAborted();
    return isAnswering(url, timeout);
  };
  const untilLinkIsBack = async (): Promise<void> => {
    hasLink = hadLink = await probe(FIRST_PROBE, PROBE_TIMEOUT + upload);
    // The form has probably arrived by now, so one lost probe does not count.
    while (hasLink) hasLink = (await probe(BETWEEN_PROBES, PROBE_TIMEOUT)) || (await probe(0, PROBE_TIMEOUT));
    // No repeat could arrive yet, and a server with one thread is silent while it works on the form.
    for (let isBack = false; !isBack;) isBack = await probe(FIRST_PROBE, BETWEEN_PROBES);
    await sleep(Math.max(BETWEEN_PROBES, began + TIMEOUT + upload - performance.now()), signal);
  };

  const throwIfCutOff = (): void => {
    if (hadLink && !mayRepeat(site, headers) && performance.now() - began > CUT_OFF + upload)
      throw unsure("The request was cut off while the server was working on it");
  };

  const ending = Promise.race([answer, untilLinkIsBack(), sleep(LONGEST_WAIT + upload, signal)]);
  const response = await ending
    .finally(() => over.abort())
    .catch(async (error: unknown): Promise<never> => {
      if (hadLink && (await isAnswering(url, BETWEEN_PROBES))) throwIfCutOff();
      throw error;
    });
  if (!response && hasLink) throw unsure("The server has not answered within five minutes");
  if (!response) throw new Error("The request got no answer: the server can't be reached.");
  if ([502, 504, 524].includes(response.status)) throwIfCutOff();
  return response;
}
