// Keeps a broker's route to NATS, and replaces it whenever the connection has closed.
import { jwtAuthenticator, type NatsConnection, wsconnect } from "@nats-io/nats-core";
import type { Broker, Transport } from "pocket-broker";
import { natsTransport } from "pocket-broker/nats";

export type ConnectionState = "connecting" | "connected" | "reconnecting" | "closed";

interface Options {
  token: string;
  onState(state: ConnectionState, reason?: string): void;
  /** Wraps each new transport. */
  wrap?(transport: Transport): Transport;
}

async function connect(instanceId: string, token: string): Promise<NatsConnection> {
  const response = await fetch(`/api/credentials/${instanceId}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${token}` },
    signal: AbortSignal.timeout(10_000),
  });
  const { server, jwt, seed, message } = await response.json();
  if (!response.ok) throw new Error(message);
  return wsconnect({
    servers: server,
    authenticator: jwtAuthenticator(jwt, new TextEncoder().encode(seed)),
    inboxPrefix: `_INBOX_${instanceId}`,
    // The client still closes the connection when the server refuses its credentials.
    maxReconnectAttempts: -1,
  });
}

async function showInterruptions(connection: NatsConnection, onState: Options["onState"]): Promise<void> {
  for await (const { type } of connection.status()) {
    if (type === "disconnect") onState("reconnecting");
    if (type === "reconnect") onState("connected");
  }
}

/** Runs for as long as the page. Without a route, messages wait in the broker. */
export async function stayConnected(
  broker: Broker,
  { token, onState, wrap = (same) => same }: Options,
): Promise<never> {
  onState("connecting");
  for (let wait = 1000; ; wait = Math.min(2 * wait, 30_000)) {
    let connection: NatsConnection | undefined;
    try {
      connection = await connect(broker.instanceId, token);
      onState("connected");
      void showInterruptions(connection, onState);
      const transport = wrap(natsTransport({ connection, stream: "POCKET", onError: console.warn }));
      const route = await broker.route({ service: "*", transport });
      wait = 1000;
      const error = await connection.closed();
      await route.remove();
      onState("closed", error?.message);
    } catch (error) {
      await connection?.close();
      onState("closed", (error as Error).message);
    }
    // At a random time, so that the devices do not all return at once.
    await new Promise((resolve) => setTimeout(resolve, wait * (0.5 + Math.random() / 2)));
  }
}
