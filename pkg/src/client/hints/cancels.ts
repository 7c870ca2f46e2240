// Tells the transactions of all tabs that running messages may have been cancelled. Each then checks its own.
import type { HintChannel } from "./channel.js";

export function announceCancel(channel: HintChannel): void {
  channel.send({ kind: "cancelled" });
}

export function onCancel(channel: HintChannel, listener: () => void): void {
  channel.listen(({ kind }) => {
    if (kind === "cancelled") listener();
  });
}
