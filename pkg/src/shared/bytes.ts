// Reads the bytes of a body.
import { safely } from "./errors.js";

const CHUNK_BYTES = 256 * 1024;

/**
 * The same bytes, in one buffer where the browser can do that. Each chunk is valid only until the next read.
 * With a new buffer for each chunk, hundreds of megabytes pile up before they are collected.
 */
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

/** jsdom's Blob can be read only by a FileReader. */
export function bytesOf(blob: Blob): Promise<ArrayBuffer> {
  return (
    blob.arrayBuffer?.() ??
    new Promise((resolve, reject): void => {
      const reader = new FileReader();
      reader.onloadend = (): void => (reader.error ? reject(reader.error) : resolve(reader.result as ArrayBuffer));
      reader.readAsArrayBuffer(blob);
    })
  );
}
