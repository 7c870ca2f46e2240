/** The element is known by its tag name, and takes a broker with any definitions. */
import type { BrokerInspector } from "pocket-broker/inspector";
import { broker } from "./shop.js";

const inspector: BrokerInspector = document.createElement("broker-inspector");
inspector.broker = broker;
// @ts-expect-error: the promise has to be awaited
inspector.broker = Promise.resolve(broker);
