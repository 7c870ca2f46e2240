/** A phone's link to a WebSocket server on this machine: slow in each direction, with a round trip, and it can be cut without a word. */
import { connect, createServer } from "node:net";
import { setTimeout as pause } from "node:timers/promises";

const PACKET = 8_192;
/** A sender gets no further ahead of the link than so many milliseconds, apart from the operating system's buffers. */
const QUEUED = 100;

/** One direction, which all connections share. */
class Direction {
  bytes = 0;
  #freeAt = 0;

  constructor(bytesPerSecond, delay) {
    this.bytesPerMs = bytesPerSecond / 1_000;
    this.delay = delay;
  }

  async carry(from, to, connection) {
    let arrived = Promise.resolve();
    for await (const chunk of from) {
      for (let at = 0; at < chunk.length; at += PACKET) {
        // It stops reading too, so that the sender's buffers fill.
        if (connection.isCut) return await connection.closed;
        const packet = chunk.subarray(at, at + PACKET);
        this.#freeAt = Math.max(this.#freeAt, performance.now()) + packet.length / this.bytesPerMs;
        this.bytes += packet.length;
        const due = this.#freeAt + this.delay;
        arrived = arrived.then(async () => {
          if (due > performance.now()) await pause(due - performance.now());
          if (!connection.isCut) to.write(packet);
        });
        if (this.#freeAt - performance.now() > QUEUED) await pause(this.#freeAt - performance.now() - QUEUED);
      }
    }
    await arrived;
  }
}

/**
 * @param {string} target
 * @param {{ up?: number, down?: number, roundTrip?: number }} link bytes per second to and from the server, and milliseconds
 */
export async function slowRelay(target, { up = Infinity, down = Infinity, roundTrip = 0 } = {}) {
  const upward = new Direction(up, roundTrip / 2);
  const downward = new Direction(down, roundTrip / 2);
  const connections = new Set();
  let opened = 0;
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: Number(new URL(target).port), host: "127.0.0.1", noDelay: true });
    const connection = { isCut: false };
    connection.closed = new Promise((resolve) => {
      connection.close = () => {
        near.destroy();
        far.destroy();
        connections.delete(connection);
        resolve();
      };
    });
    const end = () => connection.isCut || connection.close();
    opened += 1;
    connections.add(connection);
    for (const socket of [near, far]) socket.on("error", end);
    upward.carry(near, far, connection).then(end, end);
    downward.carry(far, near, connection).then(end, end);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const drop = () => {
    for (const connection of connections) connection.close();
  };
  return {
    url: `ws://127.0.0.1:${server.address().port}`,
    /** The bytes so far in each direction, and the connections. */
    counts: () => ({ up: upward.bytes, down: downward.bytes, opened }),
    /** Closes the open connections. */
    drop,
    /** The open connections carry nothing any more, and neither end is told. New ones work. */
    cut() {
      for (const connection of connections) connection.isCut = true;
    },
    close() {
      drop();
      return new Promise((resolve) => server.close(resolve));
    },
  };
}
