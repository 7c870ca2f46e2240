/** Posts one message. An open channel would keep Node running, and the page out of the back/forward cache. */
export function broadcast(name: string, message: unknown): void {
  const channel = new BroadcastChannel(name);
  channel.postMessage(message);
  channel.close();
}
