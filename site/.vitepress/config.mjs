import { defineConfig } from "vitepress";
import { sidebar, summary } from "../contents.mjs";
import { output, source } from "../folders.mjs";
import { markdown } from "../markdown.mjs";
import { addressOf, read } from "../repository.mjs";
import { search } from "../search.mjs";

const logo = `data:image/svg+xml,${encodeURIComponent(read("web/src/favicon.svg"))}`;

export default defineConfig({
  title: "Skein",
  description: summary(),
  head: [["link", { rel: "icon", href: logo }]],
  base: "./", // so that the same files work below every path prefix
  srcDir: source,
  outDir: output,
  cacheDir: ".build/cache",
  ignoreDeadLinks: "localhostLinks",
  markdown,
  themeConfig: {
    logo,
    nav: [
      { text: "Tutorial", link: "/getting-started" },
      { text: "Options", link: "/configuration" },
      { text: "Commands", link: "/reference/commands" },
      { text: read("pkg/version/VERSION").trim(), link: addressOf("CHANGELOG.md") },
    ],
    socialLinks: [{ icon: "github", link: addressOf(".") }],
    sidebar: sidebar(),
    outline: [2, 3],
    search,
  },
  vite: {
    build: {
      license: { fileName: "THIRD_PARTY_NOTICES.md" },
      chunkSizeWarningLimit: 3000, // in kB; the search loads its index when it opens
    },
  },
});
