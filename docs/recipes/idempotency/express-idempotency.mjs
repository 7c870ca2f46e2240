// express-idempotency, set up for `replay`.
import { getSharedIdempotencyService, idempotency } from "express-idempotency";

/**
 * Your authentication must set `user`.
 * @typedef {import("express").Request & { user: { id: string | number } }} SignedIn
 */

const middleware = idempotency({ idempotencyKeyHeader: "user-key" });

/** @type {import("express").RequestHandler} */
function scopeByUser(request, _response, next) {
  const { headers, user } = /** @type {SignedIn} */ (request);
  const key = headers["idempotency-key"];
  headers["user-key"] = key && `${user.id}:${key}`;
  return next();
}

/**
 * The package sees only what goes through `response.send`, which Express's own error handler does not use.
 * @type {import("express").ErrorRequestHandler}
 */
function sendError(error, _request, response, _next) {
  const status = error.status ?? (response.statusCode >= 400 ? response.statusCode : 500);
  if (response.statusCode === 409) response.set("Retry-After", "1");
  if (status >= 500) console.error(error);
  return response.sendStatus(status);
}

/**
 * Goes after authentication, throttling and body parsing: `app.post("/notes", signIn, express.json(), route(save))`.
 * @param {(request: import("express").Request) => Promise<{ status: number, body: unknown }>} handle
 * @returns {[...import("express").RequestHandler[], import("express").ErrorRequestHandler]}
 */
export const route = (handle) => [
  scopeByUser,
  middleware,
  async (request, response) => {
    if (getSharedIdempotencyService().isHit(request)) return;
    const { status, body } = await handle(request);
    response.status(status).json(body);
  },
  sendError,
];
