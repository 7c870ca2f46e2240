import type { NatsConnection, Status } from "@nats-io/nats-core";
import { natsTransport } from "pocket-broker/nats";

/** The application's nats-core may be newer than the one that the package's types resolve to. Releases add kinds of status, as 3.5 did. */
type Newer = Omit<NatsConnection, "status"> & { status(): AsyncIterable<Status | { type: "added" }> };

export const withClients = (own: NatsConnection, newer: Newer): unknown[] =>
  [own, newer, Promise.resolve(newer)].map((connection) => natsTransport({ connection, stream: "POCKET" }));

export function overNats(connection: Parameters<typeof natsTransport>[0]["connection"]): ReturnType<typeof natsTransport>[] {
  return [
    natsTransport({ connection, stream: "POCKET", subjectPrefix: "shop", onError: (error) => { const text: string = error.message; return text; } }),
    // @ts-expect-error: no stream.
    natsTransport({ connection }),
    // @ts-expect-error: no connection.
    natsTransport({ connection: {}, stream: "POCKET" }),
  ];
}
