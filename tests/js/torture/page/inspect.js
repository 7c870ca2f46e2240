// Reads the database for the audit.

/** What the broker still has to do. It is read in the order in which messages move, so none slips between two reads. */
async function backlog() {
  return {
    staged: await application.countStaged(),
    delayed: (await broker.delayed.select({ before: Date.now() + YEAR / 2 }).toArray()).length,
    timers: (await broker.conversations({ service: "work" }).toArray()).filter(({ dialogTimer }) => dialogTimer !== null).length,
    transmissions: (await broker.transmissionQueue().toArray()).filter(({ toService }) => toService === "Server").length,
    ready: await waiting(),
  };
}

/** Every message with its place, every counter with a recount, and the findings of the crate's own audit. */
async function inspect() {
  const STATUS = ["received", "ready", "incomplete", "sent"];
  const messages = [];
  const counters = [];
  const collect = async (place, view) => {
    const rows = await view.toArray();
    for (const { status, body } of rows) messages.push({ ...body, place: status === undefined ? place : `${place} ${STATUS[status]}` });
    return rows;
  };
  const compare = (name, counter, rows) => counters.push({ name, counter, recount: rows.length });

  for (const { name, ready, retained } of await broker.queues()) {
    const rows = await collect(name, broker.select(name));
    compare(`count(${name})`, await broker.count(name), rows);
    compare(`${name}.ready`, ready, rows.filter(({ status }) => status === 1));
    compare(`${name}.retained`, retained, rows.filter(({ status }) => status === 0 || status === 3));
  }
  await collect("archive", broker.archive());
  for (const body of await application.records()) messages.push({ ...body, place: "application" });
  const stats = await broker.stats();
  compare("delayed", stats.delayed, await collect("delayed", broker.delayed.select()));
  compare("transmissionQueued", stats.transmissionQueued, await collect("transmission", broker.transmissionQueue()));
  compare("failed", stats.failed, await broker.failed().toArray());
  const endpoints = await broker.conversations().toArray();
  for (const [name, count] of Object.entries(stats.openConversations)) compare(name, count, endpoints.filter(({ state }) => state === name));

  const { default: load, audit } = await import("/audit/audit.js");
  await load();
  return { messages, counters, contradictions: await audit(broker.name) };
}
