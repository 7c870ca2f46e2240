/** The source of each entry that has types of its own: its path in src/ without ".ts", by its name in `exports`. */
export const SOURCES = {
  ".": "broker/index",
  "./outbox": "broker/outbox",
  "./react": "broker/react",
  "./testing": "broker/testing",
  "./fetch": "offline/fetch",
  "./forms": "offline/forms/forms",
  "./http": "offline/http",
  "./service-worker": "offline/service-worker",
  "./site": "offline/site/site",
  "./unsent": "offline/unsent/unsent",
  "./inspector": "inspector/inspector",
  "./nats": "nats/nats",
  "./classic": "classic/classic",
};
