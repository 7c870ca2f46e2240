// @ts-check
// Fills the navigation bar, which every page has as an empty <nav id="pages">.
import { byId, el } from "./dom.js";

const PAGES = {
  "index.html": "Conversations",
  "form.html": "Offline form",
  "tabs.html": "Tabs",
  "later.html": "Delays",
  "orders.html": "Orders",
  "trip.html": "Saga",
  "inspector.html": "Inspector",
  "bench.html": "Benchmarks",
};
const current = location.pathname.split("/").at(-1) || "index.html";

byId("pages").append(
  el("span", { class: "brand" }, "pocket-broker"),
  ...Object.entries(PAGES).map(([file, label]) =>
    el("a", { href: `./${file}`, ...(file === current && { "aria-current": "page" }) }, label),
  ),
);
