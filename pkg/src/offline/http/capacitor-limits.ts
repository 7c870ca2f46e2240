// The requests that CapacitorHttp can't send.
//
// The plugin sends from native code, so these limits apply:
// - A request fails unsent if its body is over 32 MiB, if its JSON is not UTF-8, or if it is an OPTIONS request with a body.
//   The 32 MiB are an estimate of what fits in memory.
// - A body without a Content-Type is sent as application/octet-stream.
// - The plugin can hide a redirect, and follows redirects despite `redirect: "manual"` or `"error"`. A redirect of a GET is not noticed.
// - It rounds JSON integers above 2^53.
// - It reports no upload progress, and keeps sending after a timeout or a cancel.
// - An application's own `fetch` option must call `fetch(url, init)`, because the plugin damages the body of a Request.
//   Only redirects to an HTML page are then noticed.
//
// With the option `fetch: window.CapacitorWebFetch`, the web view sends instead. That needs CORS, and reports no upload progress either.
// The tests run the JavaScript of @capacitor/android 9 in Chromium, with a stand-in for the native code.
import { UnrecoverableError } from "../../broker/index.js";
import { forBridge, goesNative } from "./capacitor.js";
import type { RequestSettings } from "./settings.js";
import type { Call } from "./target.js";

/** In bytes. A body crosses the bridge as one string, of which native code makes several copies. One that crashed the app would do so at every start. */
const LARGEST = 32 * 1024 * 1024;

/** The call in a form that CapacitorHttp sends unchanged. Throws UnrecoverableError if there is none. */
export async function forCapacitor(call: Call, settings: RequestSettings): Promise<Call> {
  if (!goesNative(call, settings)) return call;
  const { input, init } = call;
  const request = new Request(typeof input === "string" ? input : input.clone(), init);
  if (request.body === null) return call;
  if (request.method === "OPTIONS") throw refusal("it drops the body of an OPTIONS request");

  const blob = init.body instanceof Blob ? init.body : await request.blob();
  if (blob.size > LARGEST)
    throw refusal(`its body has ${blob.size} bytes, and more than ${LARGEST} may exhaust the app's memory`);
  const bridged = await forBridge(call, blob, request.headers);
  if (bridged.init.body instanceof ArrayBuffer) throw refusal("its Content-Type says JSON, but its body is not UTF-8");
  return bridged;
}

function refusal(why: string): UnrecoverableError {
  return new UnrecoverableError(
    `The request was not sent through CapacitorHttp: ${why}. To send it through the web view, which needs CORS, pass the option \`fetch: window.CapacitorWebFetch\`.`,
  );
}
