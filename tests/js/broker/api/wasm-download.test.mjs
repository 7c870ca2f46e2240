/** Downloading the wasm from a real server over a connection that fails. */
import { allowErrors, withPages } from "../../fixtures/harness.mjs";
import { serveWasm } from "../../fixtures/wasm-server.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

allowErrors(".wasm", /Content.Security.Policy/);

/** `body` gets a fresh page and the URL of the file `name` of fixtures/wasm-server.mjs. */
function withServer(title, body, { name = "plain", skip = false } = {}) {
  withPages(title, 1, async ([page], context) => body(page, `${await serveWasm(context)}${name}.wasm`), { skip });
}

const loads = async (h, _, wasm) => {
  await fetch(`${wasm}/set?whole`);
  h.ok((await h.open({ wasm, storage: "memory" })).instanceId);
};

for (const name of ["plain", "gzip", "chunked", "unframed"]) {
  withServer(
    `a cut download is LoadFailed, and the next call works, also after a reload (${name})`,
    async (page, url) => {
      for (const isReloaded of [true, false]) {
        const file = url.replace(".wasm", `-${isReloaded}.wasm`);
        await page.run(async (h, pb, url) => {
          await fetch(`${url}/set?cut`);
          const { message } = await h.rejects(pb.init(url), { code: "LoadFailed", details: { reason: "interrupted" } });
          h.match(message, /wasm: the connection was lost during the download\. Try again/);
        }, file);
        if (isReloaded) await page.reload();
        await page.run(loads, file);
        if (isReloaded) await page.reload();
      }
    },
    { name, skip: name !== "unframed" && onlyInTestAll },
  );
}

withServer(
  "a download without a byte for 30 s is LoadFailed and is closed, whoever has fetched it",
  async (page, url) => {
    await page.run(async (h, pb, url) => {
      const timers = h.stopTimers();
      const isOpen = async () => (await (await fetch(`${url}/open`)).json()) > 0;
      let isReading;
      h.patch(
        ReadableStream.prototype,
        "getReader",
        (original) =>
          function () {
            isReading = true;
            return original.call(this);
          },
      );
      for (const [mode, kind] of [
        ["silent", "url"],
        ["silent", "promise"],
        ["hold", "url"],
        ["hold", "promise"],
        ["hold", "response"],
      ]) {
        await fetch(`${url}/set?${mode}`);
        isReading = false;
        const source = kind === "url" ? url : fetch(url);
        const failure = h.rejects(pb.init(kind === "response" ? await source : source), {
          code: "LoadFailed",
          details: { reason: "stalled" },
        });
        await h.until(mode === "hold" ? () => isReading : isOpen, "the download");
        const waited = await timers.advanceUntil(failure);
        h.ok(mode === "hold" ? waited >= 30_000 : waited === 30_000, `${waited} ms`);
        h.match((await failure).message, /nothing arrived for 30 s\. Try again/);
        // The application's own request can be cancelled only through its response, which Firefox closes when more of it arrives.
        if (kind !== "url") await fetch(`${url}/more`);
        await h.until(async () => !(await isOpen()), `the end of the connection (${mode}, ${kind})`);
      }
    }, url);
    await page.run(loads, url);
  },
);

withServer(
  "a slow download that moves is not abandoned, and a promise that was too late can be passed again",
  (page, url) =>
    page.run(async (h, pb, url) => {
      const timers = h.stopTimers();
      let received = 0;
      h.patch(
        ReadableStreamDefaultReader.prototype,
        "read",
        (original) =>
          async function () {
            const result = await original.call(this);
            received += result.value?.length ?? 0;
            return result;
          },
      );
      await fetch(`${url}/set?silent`);
      const response = fetch(url);
      await h.until(async () => (await fetch(`${url}/open`)).json(), "the request");
      await timers.advanceUntil(h.rejects(pb.init(response), { code: "LoadFailed" }));
      const loading = pb.init(response);
      for (let piece = 0; piece < 4; piece += 1) {
        await timers.advance(29_900);
        const before = received;
        await fetch(`${url}/more`);
        await h.until(() => received > before, "more bytes");
      }
      await loading;
      h.equal(timers.count(), 0, "timers left");
    }, url),
);

withServer("LoadFailed names the network as its cause only where that is so", (page, url) =>
  page.run(async (h, pb, url) => {
    async function fails(source, reason, text) {
      const error = await h.rejects(pb.init(source), { code: "LoadFailed" });
      h.equal(error.details.reason, reason, error.message);
      h.match(error.message, text);
      h.ok(reason === undefined || !/TypeError|Serve the/.test(error.message), error.message);
      return error;
    }
    const used = new Response("\0asm");
    await fails(used, undefined, /damaged/);
    await fails(used, undefined, /read already/);
    await fails("http://", undefined, /Serve the/);
    await fails(Promise.reject(new TypeError("a bug")), undefined, /a bug/);
    await fetch(`${url}/set?404`);
    await fails(url, undefined, /got 404.*Serve the/);
    await fetch(`${url}/set?503`);
    await fails(url, "unavailable", /got 503/);
    await fetch(`${url}/set?refuse`);
    await fails(url, "unreachable", /the server can't be reached.*CORS/);
    await fails(fetch(url), "unreachable", /the server can't be reached/);
    Object.defineProperty(navigator, "onLine", { value: false });
    h.equal((await fails(url, "offline", /the device is offline/)).cause.name, "TypeError");
    document.head.append(
      Object.assign(document.createElement("meta"), {
        httpEquiv: "Content-Security-Policy",
        content: "connect-src 'self'",
      }),
    );
    for (let call = 0; call < 5; call += 1) await fails(url, undefined, /connect-src/);
    await fails(fetch(url), undefined, /connect-src/);
  }, url),
);
