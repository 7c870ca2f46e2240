import { defineConfig } from "vite";

export default defineConfig({
  appType: "mpa",
  logLevel: "warn",
  build: { rolldownOptions: { input: ["index.html", "kitchen.html"] } },
  // pocket-broker is linked from this repository, which has its own copy of the NATS client.
  resolve: { dedupe: ["@nats-io/jetstream", "@nats-io/nats-core"] },
});
