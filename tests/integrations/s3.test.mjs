// The snippets of docs/recipes/backends.md (fixtures/your-server) for S3, against MinIO on another origin.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";
import { AwsClient } from "aws4fetch";
import { gatewayTo, LIMIT, listen, openClient } from "./support/backends.mjs";
import { copy, start } from "./support/project.mjs";

const aws = new AwsClient({
  accessKeyId: "test-user",
  secretAccessKey: "test-secret",
  service: "s3",
  region: "us-east-1",
});
/** Amazon S3 answers so when an upload stalls. MinIO does not, so the gateway does. */
const REQUEST_TIMEOUT = {
  status: 400,
  headers: { "Access-Control-Allow-Origin": "*" },
  body: "<Error><Code>RequestTimeout</Code></Error>",
};
const PHOTO = "photo".repeat(300_000);

/** MinIO does not accept port 0. */
async function freePort() {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = probe.address();
  await once(probe.close(), "close");
  return port;
}

async function startStore(t) {
  const settings = "MINIO_ROOT_USER=test-user MINIO_ROOT_PASSWORD=test-secret MINIO_UPDATE=off MINIO_BROWSER=off";
  const { url } = await start(
    t,
    await copy(),
    `env ${settings} minio server --address 127.0.0.1:${await freePort()} data`,
  );
  assert.equal((await aws.fetch(`${url}photos`, { method: "PUT" })).status, 200);
  return url;
}

/** The application's server. It signs for the token `api.token`, and its next `api.expired` signatures are an hour old. */
async function startApi(t) {
  const api = { token: "token-1", expired: 0 };
  api.url = await listen(t, async ({ url, headers }) => {
    if (headers.authorization !== `Bearer ${api.token}`) return { status: 401 };
    const datetime = new Date(Date.now() - (api.expired-- > 0 ? 3_600_000 : 0))
      .toISOString()
      .replace(/[:-]|\.\d+/g, "");
    const object = new URL(url, api.url).searchParams.get("url");
    const signed = await aws.sign(`${object}?X-Amz-Expires=60`, { method: "PUT", aws: { signQuery: true, datetime } });
    return { status: 200, body: JSON.stringify({ url: signed.url }) };
  });
  return api;
}

async function open(t, entry, options) {
  const [store, api] = [await startStore(t), await startApi(t)];
  const bucket = await gatewayTo(t, store);
  const client = await openClient(t, api.url, entry, options, `${bucket.url}photos/`);
  await client.page.evaluate('signIn("token-1")');
  const isStored = async () => (await (await aws.fetch(`${store}photos/1.jpg`)).text()) === PHOTO;
  return { api, bucket, client, isStored, upload: [`${bucket.url}photos/1.jpg`, { method: "PUT", body: PHOTO }] };
}

for (const [entry, options] of [
  ["fetch", "s3"],
  ["replay", "s3"],
  ["replay", "s3-progress"],
]) {
  test(
    `${entry} with ${options}.js: an upload survives RequestTimeout, an expired signature and a lost response, and the store sees no token`,
    LIMIT,
    async (t) => {
      const { api, bucket, client, isStored, upload } = await open(t, entry, options);
      api.expired = 2;
      bucket.steps.push(REQUEST_TIMEOUT, undefined, "lose");
      await client.send(...upload);
      await client.retrying(/403/);
      assert.deepEqual([await client.settled(), await isStored(), bucket.writes.length], [[], true, 4]);
      for (const { headers } of bucket.writes)
        assert.deepEqual([headers.authorization, headers["idempotency-key"]], [undefined, undefined]);
    },
  );
}

test(
  "fetch: a direct upload is signed, and one that was queued waits while the server will not sign",
  LIMIT,
  async (t) => {
    const { api, bucket, client, isStored, upload } = await open(t, "fetch", "s3");
    assert.deepEqual([await client.send(...upload), await isStored()], [200, true]);
    assert.equal(await client.send("/app/"), 200, "a read is not signed");
    await client.queue([upload], () => {
      api.token = "token-2";
    });
    await client.retrying(/401/);
    await client.page.evaluate('signIn("token-2")');
    assert.deepEqual([await client.settled(), bucket.writes.length], [[], 2]);
  },
);
