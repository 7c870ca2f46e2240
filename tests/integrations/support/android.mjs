// Capacitor's real bridge script in a page, and a stand-in for the Java behind it.
// The stand-in follows HttpRequestHandler.java and CapacitorHttpUrlConnection.java of @capacitor/android.
import { readFileSync } from "node:fs";

const BRIDGE = readFileSync(
  new URL("../node_modules/@capacitor/android/capacitor/src/main/assets/native-bridge.js", import.meta.url),
  "utf8",
);

/** What `setRequestBody` writes. */
function bodyOf({ method, data, dataType }, type) {
  if (!["DELETE", "PATCH", "POST", "PUT"].includes(method) || data === undefined || !type) return undefined;
  const text = typeof data === "string" ? data : JSON.stringify(data);
  if (dataType === "formData") throw new Error("The stand-in does not write forms.");
  return Buffer.from(text, dataType === "file" && !type.includes("application/json") ? "base64" : "utf8");
}

/** Like HttpURLConnection, it knows no CORS and follows redirects. */
async function request(options) {
  const headers = new Headers();
  for (const [name, value] of Object.entries(options.headers)) headers.set(name, value);
  const response = await fetch(options.url, {
    method: options.method,
    headers,
    body: bodyOf(options, headers.get("content-type")),
  });
  const data = await (response.headers.get("content-type")?.includes("application/json")
    ? response.json()
    : response.text());
  return { status: response.status, headers: Object.fromEntries(response.headers), url: response.url, data };
}

/** For `before` of `openPage`. `calls` gets the options of each native request. */
export const onAndroid =
  ({ isHttpEnabled, calls }) =>
  async (page) => {
    await page.exposeFunction("toNative", async (text) => {
      const { options, ...call } = JSON.parse(text);
      if (call.pluginId !== "CapacitorHttp") return null;
      calls.push(options);
      const result = await request(options).then(
        (data) => ({ success: true, data }),
        () => ({ success: false, error: { message: "Failed to connect" } }),
      );
      return JSON.stringify({ ...call, ...result });
    });
    await page.evaluateOnNewDocument((isEnabled) => {
      globalThis.WEBVIEW_SERVER_URL = location.origin;
      globalThis.Capacitor = { Plugins: {} };
      globalThis.CapacitorHttpAndroidInterface = { isEnabled: () => isEnabled };
      globalThis.androidBridge = {
        postMessage: (text) =>
          globalThis.toNative(text).then((data) => data && globalThis.androidBridge.onmessage({ data })),
      };
    }, isHttpEnabled);
    await page.evaluateOnNewDocument(BRIDGE);
  };
