/** What both pages share. Each runs in a frame of the bench, and reports to that. */
export const DATABASE = location.search.slice(1);
export const ORDER = { method: "POST", body: '{"dish":"soup"}' };

/**
 * Stands in for `fetch`, which a page calls once it has stored the order. It never answers, so the bench finds the order still stored.
 * @returns {Promise<Response>}
 */
export function send() {
  parent.postMessage({});
  return new Promise(() => {});
}

addEventListener("error", ({ message }) => parent.postMessage({ error: message }));
