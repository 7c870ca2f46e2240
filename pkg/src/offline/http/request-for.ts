// The Request that the option `request` of `replay` gets. In every browser, `new Request(url, request)` keeps its body.

/** A Request in Firefox has no `body`, so there `new Request(url, request)` makes one without it. */
export const dropsBodies = (): boolean => !("body" in Request.prototype);

/** The stored Blob of each stream that a Request from `requestFor` has handed out. Reading the stream would take as much memory as the Blob is large. */
const sources = new WeakMap<ReadableStream, Blob>();

/** Its clones keep their bodies too. */
export function requestFor(url: string, init: RequestInit): Request {
  const { body } = init;
  const bodyOf = (request: Request): unknown => {
    if (dropsBodies()) return body;
    const stream = Reflect.get(Request.prototype, "body", request);
    if (stream && body instanceof Blob) sources.set(stream, body);
    return stream;
  };
  const withBody = (request: Request): Request =>
    Object.defineProperties(request, {
      body: { get: (): unknown => bodyOf(request) },
      // Chrome 105 to 130 demands `duplex` beside a stream, but its Requests lack that property.
      duplex: { value: "half" },
      // Firefox reads a plain clone into memory, but a new Request into a temporary file.
      clone: { value: (): Request => withBody(new Request(Request.prototype.clone.call(request))) },
    });
  const request = new Request(url, init);
  return body === undefined ? request : withBody(request);
}

/** The stored Blob, if the Request has taken it over unchanged. */
export function sourceOf({ body, bodyUsed }: Request): Blob | undefined {
  return dropsBodies() || bodyUsed || !body ? undefined : sources.get(body)?.slice();
}
