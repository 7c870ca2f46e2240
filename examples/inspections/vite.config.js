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
        navigateFallbackDenylist: [/^\/api\//],
        // Otherwise the page of the first visit has no service worker, and does not reload for an update.
        clientsClaim: true,
      },
    }),
  ],
};
