// The browser's end of contexts.mjs.

/** What went wrong unseen. It goes to the driver with the next answer. */
const problems = [];
const describe = (error) => `${error?.code ?? error?.name}: ${error?.message}`;
addEventListener("error", (event) => problems.push(`uncaught: ${event.message}`));
addEventListener("unhandledrejection", (event) => problems.push(`unhandled rejection: ${describe(event.reason)}`));

/** Runs the driver's commands. After a lost connection the driver repeats those that are unanswered, and each still runs once. */
function obey(kind, commands) {
  const address = `ws://${location.host}/${kind}/${crypto.randomUUID()}`;
  const outcomes = new Map();
  const run = async (command, argument) => {
    try {
      return { value: await commands[command](argument), problems: problems.splice(0) };
    } catch (error) {
      return { failure: describe(error), problems: problems.splice(0) };
    }
  };
  const connect = () => {
    const socket = new WebSocket(address);
    socket.onclose = () => setTimeout(connect, 50);
    socket.onmessage = async ({ data }) => {
      const { id, command, argument } = JSON.parse(data);
      if (!outcomes.has(id)) outcomes.set(id, run(command, argument));
      socket.send(JSON.stringify({ id, ...await outcomes.get(id) }));
    };
  };
  connect();
}
