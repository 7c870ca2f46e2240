// Tabs and workers as the driver sees them. They connect by WebSocket (page/remote.js), because no automation protocol survives these kills.
import { WebSocketServer } from "ws";

class Context {
  isDead = false;
  /** The network process was killed, so the next lost connection does not mean that the context has died. */
  willReconnect = false;
  #socket;
  #calls = new Map();
  #next = 0;
  #report;

  constructor(kind, name, report) {
    this.kind = kind;
    this.name = name;
    this.#report = (problem) => report(`${name}: ${problem}`);
  }

  attach(socket) {
    this.#socket = socket;
    this.isDead = false;
    this.willReconnect = false;
    socket.on("error", () => {}); // "close" follows.
    socket.on("close", () => {
      if (socket === this.#socket && !this.willReconnect) this.isDead = true;
    });
    socket.on("message", (data) => {
      const { id, value, failure, problems } = JSON.parse(data);
      problems.forEach(this.#report);
      if (failure === undefined) this.#calls.get(id)?.resolve(value);
      else this.#report(failure);
      this.#calls.delete(id);
    });
    for (const { text } of this.#calls.values()) socket.send(text);
  }

  /** Resolves with the command's value. It never settles if the context dies or the command fails; a failure is reported. */
  call(command, argument) {
    return new Promise((resolve) => {
      const id = this.#next++;
      const text = JSON.stringify({ id, command, argument });
      this.#calls.set(id, { text, resolve });
      this.#socket.send(text);
    });
  }

  toString() {
    return `${this.name} (unanswered: ${[...this.#calls.values()].map(({ text }) => text).join(" ") || "nothing"})`;
  }
}

/** `upgrade` is for the server. `joined` gets each new context, and `report` whatever goes wrong in one. */
export function acceptContexts({ joined, report }) {
  const sockets = new WebSocketServer({ noServer: true });
  const contexts = new Map();
  return {
    living: (...kinds) => [...contexts.values()].filter(({ kind, isDead }) => !isDead && kinds.includes(kind)),
    upgrade: (request, stream, head) => sockets.handleUpgrade(request, stream, head, (socket) => {
      const [, kind, id] = request.url.split("/");
      const isNew = !contexts.has(id);
      if (isNew) contexts.set(id, new Context(kind, `${kind} ${contexts.size}`, report));
      contexts.get(id).attach(socket);
      if (isNew) joined(contexts.get(id));
    }),
  };
}
