// In Chromium, a Blob only refers to the files that it was made of, and so does the database of a private window. The user may change or
// delete them, so a body gets copies.
import { inOneBuffer } from "../../shared/bytes.js";
import { tagOf } from "../../shared/tag.js";
import { checkFiles, isFile, replaceAll } from "./blobs.js";
import { places, root } from "../../shared/body/walk.js";

/** The cloned body with copies in place of its Blobs. Errors: NotCloneable, if a file has changed or gone. */
export async function withOwnBytes(clone: unknown, blobs: readonly Blob[], name: string): Promise<unknown> {
  const copies = new Map<unknown, object>();
  try {
    // One at a time, so that many large files need little memory.
    for (const blob of blobs) if (needsCopy(blob, clone)) copies.set(blob, await copyOf(blob));
  } catch {
    // If the files can be read, the browser had no room for a Blob. A database on disk makes its own copy.
    await checkFiles(clone, name);
  }
  for (const { value } of places(root(clone, name)))
    if (tagOf(value) === "FileList") copies.set(value, listOf(value as FileList, copies));
  return replaceAll(clone, copies);
}

function needsCopy(blob: Blob, clone: unknown): boolean {
  // A copy can't keep the path of a file from a chosen folder.
  if (isFile(blob)) return !blob.webkitRelativePath;
  // `toStoredRequest` has copied the body of a request.
  const { url, method, body } = clone as Record<string, unknown>;
  return !(body === blob && blob.type === "" && typeof url === "string" && typeof method === "string");
}

async function copyOf(blob: Blob): Promise<Blob> {
  const bytes = await new Response(inOneBuffer(blob.stream())).blob();
  const { type } = blob;
  return isFile(blob)
    ? new File([bytes], blob.name, { type, lastModified: blob.lastModified })
    : new Blob([bytes], { type });
}

/** A FileList can't be changed, and a worker can't make one. */
function listOf(files: FileList, copies: ReadonlyMap<unknown, object>): FileList {
  if (!("DataTransfer" in globalThis)) return files;
  const transfer = new DataTransfer();
  for (const file of files) transfer.items.add((copies.get(file) as File | undefined) ?? file);
  return transfer.files;
}
