/**
 * Defines `<pocket-unsent>`, which shows an app's users what an offline fetch has not sent, and lets them fix, retry or discard it.
 *
 * @packageDocumentation
 */
import { defineElement } from "./element.js";

export type { UnsentState, UnsentTexts } from "../types/unsent.js";
export { PocketUnsent } from "./element.js";

defineElement();
