import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { ServedFiles } from "../../console/served_files.ts";
import { bundleConsole } from "./bundled_console.ts";

const gzippedKilobytes = (texts: readonly string[]) =>
  texts.reduce((sum, text) => sum + gzipSync(text).length, 0) / 1000;

test("the gzipped console bundle stays within its size limits", async () => {
  const files = await bundleConsole();
  // The editor's chunk is excluded from the limits. It is recognized by a CodeMirror class name.
  const isEditor = ([name, text]: readonly [string, string]) => name.endsWith(".js") && text.includes("cm-scroller");
  const nonEditorFiles = Object.entries(files).filter((file) => !isEditor(file));
  expect(nonEditorFiles).toHaveLength(Object.keys(files).length - 1);
  expect(gzippedKilobytes(nonEditorFiles.map(([, text]) => text))).toBeLessThan(430);
  // These are the chunks that the browser needs for the initial page load.
  const { chunkNames } = await new ServedFiles(async () => files).pageAssets();
  expect(gzippedKilobytes(["app.js", "app.css", ...chunkNames].map((name) => files[name] ?? ""))).toBeLessThan(100);
}, 120_000);

test("the page can preload everything that the other pages import", async () => {
  const files = await bundleConsole();
  const { otherPagesChunkNames } = await new ServedFiles(async () => files).pageAssets();
  expect(otherPagesChunkNames.filter((name) => name.startsWith("part-pages-"))).toHaveLength(1);
  // This text is in a page's code, which the entry point only imports.
  expect(otherPagesChunkNames.filter((name) => files[name]?.includes("Discard your changes?"))).toHaveLength(1);
});
