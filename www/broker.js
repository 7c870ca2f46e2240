// @ts-check
// The package, for the demo pages that need the engine from the start.
export { openBroker, deleteBroker, isBrokerError, MessageStatus, saga, SystemMessage, UnrecoverableError, waitFor, watch } from "../pkg/dist/index.js";
export { httpTransport, replay, toStoredRequest } from "../pkg/dist/http.js";
export { testClock } from "../pkg/dist/testing.js";

/** @typedef {import("../pkg/dist/index.js").Broker} Broker */
/** @typedef {import("../pkg/dist/index.js").Transaction} Transaction */
/** @typedef {import("../pkg/dist/index.js").Message} Message */
/** @typedef {import("../pkg/dist/index.js").ConversationEndpoint} ConversationEndpoint */
/** @typedef {import("../pkg/dist/index.js").QueueInfo} QueueInfo */
/** @typedef {import("../pkg/dist/index.js").FailedMessage} FailedMessage */
/** @typedef {import("../pkg/dist/index.js").Activation} Activation */
/** @typedef {import("../pkg/dist/index.js").DelayedMessage} DelayedMessage */
/** @typedef {import("../pkg/dist/index.js").DelayedMessageStore} DelayedMessageStore */
/** @typedef {import("../pkg/dist/index.js").Repeat} Repeat */
/** @typedef {import("../pkg/dist/index.js").BrokerStats} BrokerStats */
/** @typedef {import("../pkg/dist/index.js").TransmissionRow} TransmissionRow */
/** @typedef {import("../pkg/dist/index.js").PendingMessage<import("../pkg/dist/http.js").StoredRequest>} PendingPhoto */
/** @typedef {import("../pkg/dist/testing.js").TestClock} TestClock */
