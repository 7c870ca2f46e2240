import { defineConfig, type PreviewServer, type ViteDevServer } from "vite";
import { VitePWA } from "vite-plugin-pwa";
import { tasksApi } from "./server.ts";

function mount(server: PreviewServer | ViteDevServer): void {
  server.middlewares.use("/api", tasksApi(process.env.DATA || "data"));
}

export default defineConfig({
  // The browser's storage belongs to the port, so a restart must not pick another.
  preview: { host: "127.0.0.1", port: Number(process.env.PORT || 8083), strictPort: true },
  // TanStack Query marks its files with "use client", which matters only to server rendering.
  build: { rolldownOptions: { checks: { moduleLevelDirective: false } } },
  plugins: [
    VitePWA({ manifest: false, workbox: { clientsClaim: true } }),
    { name: "tasks-api", configureServer: mount, configurePreviewServer: mount },
  ],
});
