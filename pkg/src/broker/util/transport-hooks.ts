// What the NATS transport, which is bundled apart, needs of a route beyond the public interface.

/** `true` on a transport that takes early messages (spec/wire.md). Its envelopes then have `early: true` if they are. */
export const TAKES_EARLY: unique symbol = Symbol.for("pocket-broker.takes-early");

/** On the context of `Transport.listen`: a function that ends the back-off of failed transmissions. */
export const RESUME: unique symbol = Symbol.for("pocket-broker.resume");
