import { defineConfig } from "vite";

// `npm run dev` serves the page with hot reload, and forwards all other requests to a
// running `skein dev`.
const skein = "http://127.0.0.1:4000";

export default defineConfig({
  build: {
    target: "es2022",
    // The content security policy does not allow data: URLs for scripts and styles. A
    // small page does not need the polyfill for module preloading.
    assetsInlineLimit: 0,
    modulePreload: false,
    license: { fileName: "licenses.txt" }, // of the bundled packages
    rolldownOptions: { input: ["index.html", "dashboard/index.html"] },
  },
  server: {
    host: "127.0.0.1",
    fs: { allow: [".", "../clients/js"] },
    proxy: {
      "/socket": { target: skein, ws: true },
      "/demo.json": skein,
      "/dashboard/socket": { target: skein, ws: true },
      "^/dashboard/(session.json|login|logout)": skein,
    },
  },
});
