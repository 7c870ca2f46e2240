import { natsTransport } from "pocket-broker/nats";

export function overNats(connection: Parameters<typeof natsTransport>[0]["connection"]): ReturnType<typeof natsTransport>[] {
  return [
    natsTransport({ connection, stream: "POCKET", subjectPrefix: "shop", onError: (error) => { const text: string = error.message; return text; } }),
    // @ts-expect-error: no stream.
    natsTransport({ connection }),
    // @ts-expect-error: no connection.
    natsTransport({ connection: {}, stream: "POCKET" }),
  ];
}
