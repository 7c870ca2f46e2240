// What a test clock needs of a broker.
import type { Watched } from "../hooks/clock-hook.js";
import type { Owner } from "./activation.js";
import type { Routes } from "./routes.js";

export function watched({ core, activations }: Owner, routes: Routes): Watched {
  return {
    next: async (): Promise<number | null> => {
      const probes = [...[...activations].map(({ dueIn }) => dueIn), ...routes.probes]
        .filter((ms) => ms > 0)
        .map((ms) => core.raw.now() + ms);
      const next = Math.min((await core.raw.nextDue()) ?? Infinity, ...probes);
      return next === Infinity ? null : next;
    },
    poll: async (): Promise<number> => core.raw.poll(),
    idle: (): Promise<unknown> =>
      Promise.all([...activations].map((activation) => activation.idleHere().catch(() => {}))),
    catchUp: async (): Promise<number> => {
      await core.raw.queues();
      return core.activations;
    },
    get readers(): number {
      return [...activations].reduce((sum, { readers }) => sum + readers, 0);
    },
    get isAsking(): boolean {
      return core.asking.size > 0;
    },
    get isClosed(): boolean {
      return core.closed !== undefined;
    },
  };
}
