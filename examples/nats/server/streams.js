/** @import { StreamConfig } from "@nats-io/jetstream" */

/** @type {(replicas: number) => (Partial<StreamConfig> & { name: string })[]} */
export function streamSettings(replicas) {
  const thirtyDays = 30 * 86_400 * 1e9; // nanoseconds
  /** @type {Partial<StreamConfig>} */
  const common = { storage: "file", discard: "new", max_age: thirtyDays, num_replicas: replicas };
  return [
    {
      ...common,
      name: "POCKET",
      subjects: ["pocket-broker.any.*.*", "pocket-broker.to.>"],
      retention: "workqueue",
      max_consumers: 1_000_000,
    },
    {
      ...common,
      name: "POCKET-claims",
      subjects: ["pocket-broker.claim.*"],
      retention: "limits",
      max_msgs_per_subject: 1,
    },
  ];
}
