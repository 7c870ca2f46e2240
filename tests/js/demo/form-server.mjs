/** The server side of www/form.html. `/form/orders` takes orders. `/form/board` lists them and has the switches, so it answers while the server is "offline". */
import { json } from "node:stream/consumers";

/** @typedef {import("node:http").IncomingMessage} Request */
/** @typedef {import("node:http").ServerResponse} Response */

const MOST_BYTES = 4_096;
/** How many orders the board shows. */
const SHOWN = 20;

/** @returns {(request: Request, response: Response) => boolean} a `handle` for `serve` */
export function formServer() {
  let switches = { online: true, open: true };
  /** By idempotency key. @type {Map<string, { key: string, number: number, dish: string }>} */
  const orders = new Map();

  /** @param {Request} request @returns {Promise<[status: number, body: string | object]>} */
  async function answer(request) {
    const { method, url, headers } = request;
    // Any page of the web may send something to this machine.
    if (headers.origin !== undefined && headers.origin !== `http://${headers.host}`)
      return [403, "This is for the demo's own pages."];
    if (method !== "GET" && !(Number(headers["content-length"]) <= MOST_BYTES))
      return [413, `Send a Content-Length of at most ${MOST_BYTES}.`];
    const route = `${method} ${url}`;
    if (route === "POST /form/orders") return take(headers["idempotency-key"], (await json(request)).dish);
    if (route === "PATCH /form/board") {
      const { online = switches.online, open = switches.open } = await json(request);
      switches = { online: online === true, open: open === true };
    } else if (route !== "GET /form/board") return [404, "Not found."];
    return [200, { ...switches, orders: [...orders.values()].slice(-SHOWN).reverse() }];
  }

  /** @param {unknown} key @param {unknown} dish @returns {[status: number, body: string | object]} */
  function take(key, dish) {
    if (typeof key !== "string") return [400, "An order needs an Idempotency-Key."];
    if (!orders.has(key)) {
      if (typeof dish !== "string" || dish.trim() === "") return [422, "An order needs a dish."];
      if (!switches.open) return [422, "The kitchen is closed."];
      orders.set(key, { key, number: orders.size + 1, dish });
    }
    return [201, orders.get(key)];
  }

  return (request, response) => {
    if (!request.url?.startsWith("/form/")) return false;
    if (request.url === "/form/orders" && !switches.online) {
      request.socket.destroy();
      return true;
    }
    void answer(request)
      .catch(() => [400, "The body must be a JSON object."])
      .then(([status, body]) => {
        const [type, text] =
          typeof body === "string" ? ["text/plain; charset=utf-8", body] : ["application/json", JSON.stringify(body)];
        response.writeHead(status, { "Content-Type": type, "Cache-Control": "no-store" }).end(text);
      });
    return true;
  };
}
