/** Bundles the web console. Used by the build, and by a server that runs from source on Bun. */
import { basename, join } from "node:path";
import type { AppFiles } from "../../console/app_files.ts";

const directory = join(import.meta.dirname, "../../console/app");

/** Children as arguments are shorter than the automatic runtime's `children` properties, but need these imports. */
const jsxImports = '/** @jsxRuntime classic */\nimport { createElement, Fragment as JsxFragment } from "preact";';

const classicJsx: Bun.BunPlugin = {
  name: "classic JSX",
  setup: (build) =>
    void build.onLoad({ filter: /\.tsx$/ }, async ({ path }) => ({
      loader: "tsx",
      contents: jsxImports + (await Bun.file(path).text()),
    })),
};

export async function bundleConsole(): Promise<AppFiles> {
  if (typeof Bun === "undefined")
    throw new Error(
      "running the console from source requires Bun; build the executable with ./scripts/build.sh instead",
    );
  const { outputs } = await Bun.build({
    entrypoints: [join(directory, "main.tsx"), join(directory, "style.css")],
    target: "browser",
    format: "esm",
    minify: true,
    // Code that only one view needs, such as the editor, is loaded when that view is opened.
    splitting: true,
    // A tiny file compresses badly, and the preload lists would only name files that are mostly loaded already.
    minChunkSize: 16_384,
    modulePreload: false,
    naming: { chunk: "part-[name]-[hash].[ext]" },
    jsx: { runtime: "classic", factory: "createElement", fragment: "JsxFragment", development: false },
    plugins: [classicJsx],
  });
  const servedName = (path: string) => basename(path).replace("main.js", "app.js").replace("style.css", "app.css");
  return Object.fromEntries(await Promise.all(outputs.map(async (file) => [servedName(file.path), await file.text()])));
}
