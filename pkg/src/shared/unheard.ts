// Failures that the application has not subscribed to go to the console, once per cause.
import { causesOf } from "./causes.js";
import { isBrokerError, safely } from "./errors.js";

/** How many different texts are shown for one subject and one place in the code. Ids without a digit look like different causes. */
const PER_PLACE = 3;
/** How many reports a window or worker gets in all. */
const IN_ALL = 100;

const reported: [place: string, text: string][] = [];

/** Logs `error` as it is, so that the console links its stack. `advice` says how to handle the failure. */
export function report(subject: string, error: unknown, advice: string): void {
  const { message = error, stack } =
    safely(() => ({ message: (error as Error).message, stack: (error as Error).stack })) ?? {};
  const place = subject + safely(() => /:\d+:\d+/.exec(`${stack}`.replace(`${message}`, "")));
  // Words with a digit are ids, counts and times.
  const text =
    safely(() =>
      String(message)
        .slice(0, 200)
        .replace(/\S*\d\S*/g, ""),
    ) ?? "";
  const here = reported.filter(([known]) => known === place);
  if (reported.length >= IN_ALL || here.length >= PER_PLACE || here.some(([, known]) => known === text)) return;
  reported.push([place, text]);
  // Not every console prints an error's causes.
  const causes = safely(() => causesOf(error, String(message))) ?? "";
  const line = `pocket-broker: ${subject}. ${advice} Similar failures are not logged.\n${causes && `${message}${causes}\n`}`;
  // A "%" in a name would be read as a format. A console that throws must not stop the broker.
  safely(() => console.error(line.replaceAll("%", "%%"), error));
}

/** A promise that notices its handlers. A subclass, because `await` does not call the `then` of a plain one. */
export class Done extends Promise<void> {
  isHandled = false;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then(...handlers: Parameters<Promise<void>["then"]>): Promise<never> {
    this.isHandled = true;
    return super.then(...handlers) as Promise<never>;
  }
}

/** The `done` of something that runs until `running` settles. If nothing has awaited or caught it when it rejects, that is reported. */
export function doneOf(running: Promise<void>, subject: string): Promise<void> {
  const done = new Done((resolve) => resolve(running));
  done.catch((error: unknown) => {
    const isMeant = isBrokerError(error, "Closed") && ["closed", "deleted"].includes(error.details["reason"]);
    if (!done.isHandled && !isMeant) report(`${subject} has stopped`, error, "To handle this, catch its `done`.");
  });
  done.isHandled = false;
  return done;
}
