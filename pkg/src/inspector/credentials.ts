// Keeps the credentials in stored headers out of what leaves the inspector.
export const LEFT_OUT = "[left out]";
const CREDENTIAL_NAME =
  /auth|cookie|token|secret|passw|credential|session|signature|jwt|[cx]srf|^(?!idempotency|httpretry).*key$/i;
const CREDENTIAL_VALUE = /^(bearer|basic) /i;

/** Headers are an object, a Map or a list of pairs. */
function withoutCredentials(headers: unknown): unknown {
  const hidden = ([name, value]: unknown[]): [unknown, unknown] => [
    name,
    CREDENTIAL_NAME.test(String(name)) || (typeof value === "string" && CREDENTIAL_VALUE.test(value))
      ? LEFT_OUT
      : value,
  ];
  if (headers instanceof Map) return new Map([...headers].map(hidden));
  if (Array.isArray(headers)) return headers.map((pair) => (Array.isArray(pair) ? hidden(pair) : pair));
  return typeof headers === "object" && headers !== null
    ? Object.fromEntries(Object.entries(headers).map(hidden))
    : headers;
}

/** A replacer for JSON.stringify and `print`. A body can have headers at any depth, as a stored request has. */
export const redacted = (name: unknown, value: unknown): unknown =>
  typeof name === "string" && /headers$/i.test(name) ? withoutCredentials(value) : value;
