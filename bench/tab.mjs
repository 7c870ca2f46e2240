/** One of several tabs: bench/tabs.mjs opens it, and calls the exports of a module in it. */
const { id, number, module } = Object.fromEntries(new URLSearchParams(location.search));
const channel = new BroadcastChannel(id);
const tell = (work) => work.then((value) => channel.postMessage({ value }), (error) => channel.postMessage({ error: String(error) }));

const loading = import(module);
channel.onmessage = ({ data: { close, taking, name, argument } }) => {
  if (close) globalThis.close();
  else if (Number(number) < taking) tell(loading.then((exports) => exports[name](argument)));
};
tell(loading.then(() => {}));
