import { VitePWA } from "vite-plugin-pwa";

export default {
  plugins: [
    VitePWA({
      manifest: {
        name: "Inspections",
        short_name: "Inspections",
        theme_color: "#1f5bd0",
        icons: [{ src: "icon.svg", sizes: "any", type: "image/svg+xml" }],
      },
      workbox: {
        // The default leaves out pocket-broker's .wasm file, which is also close to the default limit of 2 MiB.
        globPatterns: ["**/*.{html,css,js,wasm}"],
        maximumFileSizeToCacheInBytes: 4 * 1024 * 1024,
        navigateFallbackDenylist: [/^\/api\//],
        // Otherwise the page of the first visit has no service worker, and does not reload for an update.
        clientsClaim: true,
      },
    }),
  ],
};
