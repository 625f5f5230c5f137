/** Bundles the web console. Used by the build, and by a server that runs from source on Bun. */
import { basename, join } from "node:path";
import type { AppFiles } from "../../console/app_files.ts";

const directory = join(import.meta.dirname, "../../console/app");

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
    naming: { chunk: "part-[hash].[ext]" },
    jsx: { runtime: "automatic", importSource: "preact", development: false },
  });
  const servedName = (path: string) => basename(path).replace("main.js", "app.js").replace("style.css", "app.css");
  return Object.fromEntries(await Promise.all(outputs.map(async (file) => [servedName(file.path), await file.text()])));
}
