import { notesApi } from "./server.js";

/**
 * pocket-broker needs no configuration. This only mounts the stand-in server.
 * @param {import("vite").ViteDevServer | import("vite").PreviewServer} server
 */
function mount(server) {
  server.middlewares.use("/api/notes", notesApi());
}

export default { plugins: [{ name: "notes-api", configureServer: mount, configurePreviewServer: mount }] };
