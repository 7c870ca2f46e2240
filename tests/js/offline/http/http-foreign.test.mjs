// Answers that look like a success or a final refusal, and are neither.
import { forBothSenders, forReplay } from "../../fixtures/http-tests.mjs";

forBothSenders("a write is done only if its endpoint has accepted it", async (h, _, t) => {
  const html = { "Content-Type": "text/html" };
  const page = [200, html, `<!--${" ".repeat(2_000)}--><!DOCTYPE html><form><input type=password>`];
  const json = { headers: { "Content-Type": "application/json" } };
  const form = { headers: { "Content-Type": "application/x-www-form-urlencoded" } };
  const redirected = (status) => [status, {}, null, { redirected: true, url: `${location.origin}/v2` }];
  for (const [expected, init, answer, options] of [
    ["waits", json, page],
    ["waits", json, [200, {}, new TextEncoder().encode("<html lang=en>")]],
    ["waits", json, [200, html, '<meta http-equiv="refresh" content="0;url=/login">']],
    ["waits", json, [200, html, '<script>location = "/login"</script>']],
    ["unsure", json, page, { idempotencyKey: false }],
    ["unsure", form, page],
    ["unsure", { method: "PUT" }, [200, html, "<body class=portal>"]],
    ["done", json, [200, html, "<li><header>Milk</header></li>"]],
    ["done", form, [200, html, "OK"]],
    ["done", json, [200, html, '{"page":"<html>"}']],
    ["done", form, [201, html, page[2]]],
    ["waits", json, [202, { "x-amzn-waf-action": "challenge" }]],
    ["waits", json, [405, { "x-amzn-waf-action": "captcha" }]],
    ["done", json, [202]],
    ["unsure", json, redirected(204)],
    ["unsure", json, redirected(202)],
    ["done", json, redirected(201)],
    ["done", { method: "PUT" }, redirected(204)],
    ["done", { method: "DELETE" }, redirected(204)],
  ]) {
    const sender = await t.open({ fetch: t.scriptedServer(answer).fetch, init, ...options });
    await sender.add("a");
    await sender.start();
    const [[failed], [waiting]] = [await sender.failed(), await sender.waiting()];
    h.equal(failed ? "unsure" : waiting ? "waits" : "done", expected, JSON.stringify([init, answer]));
    if (failed && t.kind === "replay") h.ok((await sender.broker.pending("requests").first()).mayBeApplied);
  }
});

forBothSenders("a temporary 413 or 409 is retried for an hour, and any other fails at once", async (h, _, t) => {
  for (const [isTemporary, status, headers] of [
    [true, 413, { "Retry-After": "600" }],
    [false, 413, {}],
    [true, 409, { Link: '<https://api.example/docs>; rel="describedby"; type="text/html"' }],
    [true, 409, { Link: "</a>; rel=next, </docs>;REL=describedby" }],
    [false, 409, { Link: '<https://site.example/wp-json/?a;rel=describedby;>; rel="https://api.w.org/"' }],
  ]) {
    const sender = await t.open({ fetch: t.scriptedServer([status, headers]).fetch });
    await sender.add("a");
    await sender.start();
    const failures = [];
    for (const minutes of [50, 25]) {
      await sender.advance(minutes * t.MINUTE);
      failures.push((await sender.failed()).length);
    }
    h.equal(failures, [isTemporary ? 0 : 1, 1], JSON.stringify(headers));
  }
});

forReplay("fetchBatch waits after a challenge, and for an hour after a temporary 413 or 409", async (h, _, t) => {
  let answer;
  h.patch(globalThis, "fetch", () => async () => new Response(null, answer));
  for (const [status, headers, failures] of [
    [202, { "x-amzn-waf-action": "challenge" }, [0, 0]],
    [413, { "Retry-After": "600" }, [0, 2]],
    [409, { Link: '</docs>; rel="describedby"' }, [0, 2]],
    [409, {}, [2, 2]],
  ]) {
    answer = { status, headers };
    const { broker, add, advance, failed } = await t.open();
    for (const key of "ab") await add(key);
    const send = (_, tx) => t.fetchBatch(tx, "/api/bulk", { method: "POST", body: "[]" });
    broker.activate("requests", send, { acrossKeys: true });
    const seen = [];
    for (const minutes of [50, 25]) {
      await advance(minutes * t.MINUTE);
      seen.push((await failed()).length);
    }
    h.equal([seen, await broker.pending("requests").count()], [failures, 2], `${status}`);
  }
});

forReplay("a refusal is read in the charset that its header or its page declares", async (h, _, t) => {
  const latin = (text) => Uint8Array.from(text, (character) => character.charCodeAt(0));
  for (const [type, body] of [
    ["text/plain; charset=ISO-8859-1", latin("Größe")],
    ["text/html", latin('<meta charset="windows-1252">Größe')],
    ["text/html; charset=utf-8", '<meta charset="windows-1252">Größe'],
    ["application/json", '"<meta charset=latin1> Größe'],
    ["text/plain; charset=utf8mb4", "Größe"],
  ]) {
    const sender = await t.open({ fetch: t.scriptedServer([422, { "Content-Type": type }, body]).fetch });
    await sender.add("a");
    await sender.start();
    h.match((await sender.failed())[0].headers.HttpBody, /Größe$/);
  }
});
