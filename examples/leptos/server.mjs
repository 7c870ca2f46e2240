// A stand-in for your server. It serves the app, and keeps the orders in memory.
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

const FILES = new Map([
  ["/", ["index.html", "text/html"]],
  ["/dist/orders.js", ["dist/orders.js", "text/javascript"]],
  ["/dist/orders_bg.wasm", ["dist/orders_bg.wasm", "application/wasm"]],
]);

// By idempotency key. A real server stores the key in the order's row, with a unique index.
const orders = new Map();

function accept(key, order) {
  if (!key || !Number.isInteger(order?.table) || typeof order.dish !== "string") {
    return [400, { error: "Expected an Idempotency-Key, and JSON with a table and a dish." }];
  }
  if (orders.has(key)) return [200, { accepted: key }];
  // A refusal is not stored, because Retry sends the same key again.
  if (/lobster/i.test(order.dish)) return [422, { error: "The lobster is sold out." }];
  orders.set(key, order);
  console.log(`Table ${order.table}: ${order.dish}`);
  return [201, { accepted: key }];
}

const server = createServer(async (request, response) => {
  const send = (status, type, body) => response.writeHead(status, { "Content-Type": type }).end(body);
  const [path] = request.url.split("?");
  if (path === "/api/orders") {
    const [status, answer] =
      request.method === "POST"
        ? accept(request.headers["idempotency-key"], await json(request).catch(() => null))
        : [200, [...orders.values()]];
    return send(status, "application/json", JSON.stringify(answer));
  }
  const [file, type] = FILES.get(path) ?? [];
  const content =
    file && (await readFile(new URL(file, import.meta.url)).catch((error) => console.error(error.message)));
  return content ? send(200, type, content) : send(404, "text/plain", "Not found");
});
server.listen(process.env.PORT ?? 8080, "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}/`));
