// Puppeteer puts `offline` into each rule of a network emulation. Chromium 148, which Debian 12 may have, requires it beside them.
import { CdpCDPSession } from "puppeteer-core/internal/cdp/CdpSession.js";

const { send } = CdpCDPSession.prototype;

CdpCDPSession.prototype.send = function (method, params, options) {
  if (method !== "Network.emulateNetworkConditionsByRule") return send.call(this, method, params, options);
  const offline = params.matchedNetworkConditions.some((rule) => rule.offline);
  return send.call(this, method, { offline, ...params }, options);
};
