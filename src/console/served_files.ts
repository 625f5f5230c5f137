/** Serves the console's static files with gzip compression and ETags. */
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { sha256 } from "@noble/hashes/sha2.js";
import type { AppFiles } from "./app_files.ts";
import { type PageOptions, pageHeaders } from "./page.ts";

const compress = promisify(gzip);

/** A part's name has the hash of its contents, so a browser need not ask again. */
const immutable = { "cache-control": "private, max-age=31536000, immutable" };

interface CachedFile {
  readonly etag: string;
  readonly compressed: Uint8Array<ArrayBuffer>;
}

const importsOf = (script = ""): string[] =>
  [...script.matchAll(/(?:from|import)"\.\/(part-[\w-]+\.js)"/g)].map(([, name = ""]) => name);

export class ServedFiles {
  readonly #loadAppFiles: () => Promise<AppFiles>;
  readonly #cache = new Map<string, Promise<CachedFile>>();

  constructor(bundleApp: () => Promise<AppFiles>) {
    let files: Promise<AppFiles> | undefined;
    this.#loadAppFiles = () => (files ??= bundleApp());
  }

  /**
   * Returns the stylesheet and the names of the chunks to preload. If bundling fails, they are empty, and the error is
   * reported later, when the browser requests app.js.
   */
  async pageAssets(): Promise<Pick<PageOptions, "chunkNames" | "otherPagesChunkNames" | "style">> {
    const files = await this.#loadAppFiles().catch((): AppFiles => ({}));
    const otherPages = Object.keys(files).filter((name) => name.startsWith("part-pages-"));
    return {
      chunkNames: importsOf(files["app.js"]),
      otherPagesChunkNames: otherPages.flatMap((name) => [name, ...importsOf(files[name])]),
      style: files["app.css"] ?? "",
    };
  }

  /** Returns the response for a file, or undefined if there is no such file. Throws if the app cannot be bundled. */
  async serve(name: string, requestHeaders: Headers): Promise<Response | undefined> {
    const text = new Map(Object.entries(await this.#loadAppFiles())).get(name);
    if (text === undefined) return undefined;
    const cached = this.#cache.get(name) ?? toCachedFile(text);
    this.#cache.set(name, cached);
    const { etag, compressed } = await cached;
    const type = name.endsWith(".js") ? "text/javascript; charset=utf-8" : "text/css; charset=utf-8";
    const headers = { ...pageHeaders(type), ...(name.startsWith("part-") && immutable), etag, vary: "accept-encoding" };
    if (requestHeaders.get("if-none-match") === etag) return new Response(null, { status: 304, headers });
    return textResponse(text, headers, requestHeaders, compressed);
  }
}

/** Returns a response with `text` as its body, compressed if the client accepts gzip. */
export async function textResponse(
  text: string,
  headers: Readonly<Record<string, string>>,
  requestHeaders: Headers,
  precompressed?: Uint8Array<ArrayBuffer>,
): Promise<Response> {
  if (!/\bgzip\b/.test(requestHeaders.get("accept-encoding") ?? "")) return new Response(text, { headers });
  const body = precompressed ?? new Uint8Array(await compress(text));
  return new Response(body, { headers: { ...headers, "content-encoding": "gzip" } });
}

async function toCachedFile(text: string): Promise<CachedFile> {
  const etag = `"${sha256(new TextEncoder().encode(text)).slice(0, 12).toHex()}"`;
  return { etag, compressed: new Uint8Array(await compress(text)) };
}
