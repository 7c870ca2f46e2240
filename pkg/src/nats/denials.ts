// Reports denied acks and pull requests. The client sends both without waiting for an answer, so a denial shows only among the connection's events.
import type { Queue } from "./names.js";

/** The server denies every ack separately. One report in this time is enough for each queue and operation. */
const QUIET = 30_000;

/** Returns a function that takes the connection's errors and reports the denials that concern these queues. The application may cause others. */
export function denialReporter(
  stream: string,
  queues: readonly Queue[],
  report: (error: Error) => void,
): (error: Error) => void {
  const reportedAt = new Map<string, number>();
  return (error) => {
    const { name, subject } = error as Error & { subject?: string };
    if (name !== "PermissionViolationError" || subject === undefined) return;
    const problem = problemWith(subject, stream, queues);
    if (problem === undefined) return;
    const now = Date.now();
    if (Math.abs(now - (reportedAt.get(problem) ?? -Infinity)) < QUIET) return;
    reportedAt.set(problem, now);
    report(new Error(`${problem}. Allow this NATS user to publish to subjects like ${subject}.`, { cause: error }));
  };
}

function problemWith(subject: string, stream: string, queues: readonly Queue[]): string | undefined {
  for (const { durable } of queues) {
    // With js_ack_fc_v2, the domain and a hash of the account come before the stream.
    if (subject.startsWith("$JS.ACK.") && subject.includes(`.${stream}.${durable}.`))
      return `The NATS server denied an ack for the queue ${durable}, so messages stay in the stream and are delivered again`;
    if (subject.endsWith(`.CONSUMER.MSG.NEXT.${stream}.${durable}`))
      return `The NATS server denied a pull request for the queue ${durable}, so no messages arrive`;
  }
  return undefined;
}
