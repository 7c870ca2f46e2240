// Reads a large body in little memory. With a new buffer for each chunk, hundreds of megabytes pile up before they are collected.
import { safely } from "./errors.js";

const CHUNK_BYTES = 256 * 1024;

/** The same bytes, in one buffer where the browser can do that. Each chunk is valid only until the next read. */
export function inOneBuffer(stream: ReadableStream<Uint8Array<ArrayBuffer>>): ReadableStream<Uint8Array<ArrayBuffer>> {
  const reader = safely(() => stream.getReader({ mode: "byob" }));
  if (!reader) return stream;
  let buffer = new ArrayBuffer(CHUNK_BYTES);
  return new ReadableStream(
    {
      async pull(controller): Promise<void> {
        const { done, value } = await reader.read(new Uint8Array(buffer));
        if (done) return controller.close();
        buffer = value.buffer;
        controller.enqueue(value);
      },
    },
    { highWaterMark: 0 },
  );
}
