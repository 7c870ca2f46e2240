/** Other tabs of this origin, which call the exports of a module when they are told to. */

/** A tab that is not there by then was not let in: pop-ups are blocked. */
const LIMIT = 30_000;

/**
 * Opens tabs that share nothing with this one but the origin.
 * @returns {Promise<{call: (name: string, argument?: unknown, taking?: number) => Promise<any[]>, close: () => void}>} `call`: so many of them,
 *   by default all, call that export at the same time; gives their results
 */
export async function openTabs(count, module) {
  const id = crypto.randomUUID();
  const channel = new BroadcastChannel(id);
  const answers = (expected) => new Promise((resolve, reject) => {
    const values = [];
    channel.onmessage = ({ data }) => {
      if (data.error !== undefined) reject(new Error(`a tab failed: ${data.error}`));
      else if (values.push(data.value) === expected) resolve(values);
    };
  });
  const close = () => {
    channel.postMessage({ close: true });
    channel.close();
  };
  const ready = answers(count);
  // The tabs need this page's query to find the other build.
  const query = Object.fromEntries(new URLSearchParams(location.search));
  for (let number = 0; number < count; number += 1) window.open(`/bench/tab.html?${new URLSearchParams({ ...query, id, number, module })}`, "_blank", "noopener");
  let timer;
  const late = new Promise((_, reject) => { timer = setTimeout(() => reject(new Error("the tabs did not open: this line needs pop-ups to be allowed")), LIMIT); });
  try {
    await Promise.race([ready, late]);
  } catch (error) {
    close();
    throw error;
  } finally {
    clearTimeout(timer);
  }
  const call = (name, argument, taking = count) => {
    const done = answers(taking);
    channel.postMessage({ taking, name, argument });
    return done;
  };
  return { call, close };
}
