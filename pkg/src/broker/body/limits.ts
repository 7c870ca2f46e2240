// How large a message may be.
import { BrokerError } from "../../shared/errors.js";
import type { Headers } from "../wasm/raw.js";
import { packedBlobSize, WITH_BYTES } from "./blobs.js";
import { Surveyor } from "../../shared/body/survey.js";

const MAX_MESSAGE_BYTES = 128 * 2 ** 20;
const MAX_BLOB_BYTES = 4 * 2 ** 30;

/** In bytes. If Blobs have a limit of their own, they do not count toward that of the message. */
export interface Limits {
  readonly message: number;
  readonly blobs?: number;
}

/** The estimated bytes of a body, and how many of them are in Blobs. */
export interface Size {
  readonly size: number;
  readonly blobSize: number;
}

export const NO_LIMITS: Limits = { message: Infinity };

/** A codec reads Blobs into memory, so they count like any other bytes. */
export function limitsOf(maxMessageBytes: number | undefined, hasCodec: boolean): Limits {
  return maxMessageBytes === undefined && !hasCodec
    ? { message: MAX_MESSAGE_BYTES, blobs: MAX_BLOB_BYTES }
    : { message: maxMessageBytes ?? MAX_MESSAGE_BYTES };
}

/** The MessageTooLarge for a body and its headers, if they exceed a limit. `name` is what errors call the body. */
export function sizeError(
  { message, blobs }: Limits,
  body: Size,
  headers: Headers | undefined,
  name: () => string,
): BrokerError | undefined {
  const error = (subject: string, size: number, limit: string, max: number, advice: string): BrokerError =>
    new BrokerError(
      "MessageTooLarge",
      `${subject} about ${size} bytes, more than ${limit} (${max}). Send it in parts, or ${advice} in openBroker.`,
      { number: 8459, details: { size, max } },
    );
  if (blobs !== undefined && body.blobSize > blobs)
    return error(
      `The Blobs of \`${name()}\` take`,
      body.blobSize,
      "the limit of 4 GiB for Blobs",
      blobs,
      "set a higher maxMessageBytes",
    );
  const bodySize = blobs === undefined ? body.size : body.size - body.blobSize;
  let size = bodySize;
  if (headers !== undefined)
    for (const [key, value] of Object.entries(headers)) size += 2 * (key.length + String(value).length);
  if (size <= message) return undefined;
  return error(
    size === bodySize ? `\`${name()}\` takes` : `\`${name()}\` and its headers take`,
    size,
    "maxMessageBytes",
    message,
    "raise maxMessageBytes",
  );
}

/** Whether a message, as it is stored, is within the limits. */
export function fits(
  limits: Limits,
  body: unknown,
  packing: number,
  size: number,
  headers: Headers | undefined,
): boolean {
  const blobSize = packing === WITH_BYTES ? packedBlobSize(body) : new Surveyor().look(body).blobSize;
  return sizeError(limits, { size, blobSize }, headers ?? undefined, () => "body") === undefined;
}
