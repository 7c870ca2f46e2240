// Bytes in the one form that CapacitorHttp sends intact.

/** The bridge sends the File's type as a second Content-Type, and the constructor would put a multipart boundary in lower case. */
export function fileOf(bytes: BlobPart, type: string): File {
  return Object.defineProperty(new File([bytes], "body"), "type", { value: type });
}
