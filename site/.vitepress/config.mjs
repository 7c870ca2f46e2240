import { defineConfig } from "vitepress";
import { CONTENT, navigation, OUTPUT } from "../content.mjs";
import { ENTRIES } from "../reference.mjs";
import { accessibleTheme } from "./accessible-theme.mjs";

// With a target, the router leaves the link to the browser.
const rust = { text: "Rust API", link: "/rust/pocket_broker/index.html", target: "_self" };
const typescript = { text: "TypeScript API", link: "/api/pocket-broker/", activeMatch: "^/api/" };

const guide = navigation().map((section) => ({ ...section, items: [...(section.text === "Reference" ? [typescript, rust] : []), ...section.items] }));
const interfaces = ["Broker", "Transaction", "Conversation", "Message", "Definitions", "OpenOptions", "BrokerEvents"];

export default defineConfig({
  title: "pocket-broker",
  description: "A durable message queue for the browser, with queues, conversations, retention and delayed delivery",
  lang: "en",
  srcDir: CONTENT,
  outDir: OUTPUT,
  head: [["link", { rel: "icon", href: "/icon.svg" }]],
  // The one large chunk is the search index, which is loaded on demand.
  vite: { plugins: [accessibleTheme], build: { chunkSizeWarningLimit: 2_000 } },
  markdown: {
    theme: { light: "github-light-high-contrast", dark: "github-dark-high-contrast" },
    // The pages are also read in the repository: braces are text, and anchors are spelt as GitHub spells them.
    attrs: { disable: true },
    anchor: { slugify: (text) => text.toLowerCase().replace(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-") },
    config(markdown) {
      const { code_inline: inline } = markdown.renderer.rules;
      markdown.renderer.rules.code_inline = (...args) => inline(...args).replace("<code", "<code v-pre");
    },
  },
  themeConfig: {
    logo: { src: "/icon.svg", alt: "" },
    search: { provider: "local", options: { detailedView: true } },
    notFound: { quote: "Try the search, or start from the first page." },
    outline: [2, 3],
    nav: [{ text: "Guide", link: "/", activeMatch: "^/($|docs/)" }, typescript, rust],
    sidebar: {
      "/": [{ text: "Start", items: [{ text: "Quick start", link: "/" }, { text: "All pages", link: "/docs/README" }] }, ...guide],
      "/api/": [
        { text: "Entry points", items: ENTRIES.map(({ name }) => ({ text: name, link: `/api/${name}/` })) },
        { text: "Main interfaces", items: interfaces.map((name) => ({ text: name, link: `/api/pocket-broker/interfaces/${name}` })) },
      ],
    },
  },
});
