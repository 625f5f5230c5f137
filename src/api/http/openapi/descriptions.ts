import { brotliDecompressSync } from "node:zlib";

/**
 * API documentation texts, keyed by OpenAPI definition name and then by field name. The field name "" holds the
 * description of the definition itself.
 */
export type Descriptions = Readonly<Record<string, Readonly<Record<string, string>> | undefined>>;

/**
 * Loads Kubernetes' published API descriptions for `kubectl explain`. They are stored compressed in descriptions.json,
 * along with their license notice. scripts/api_descriptions.ts generates that file. The result is not cached, because
 * it would use about 1 MB of memory.
 */
export async function loadDescriptions(): Promise<Descriptions> {
  const { default: packed } = await import("./descriptions.json", { with: { type: "json" } });
  const text = new TextDecoder().decode(brotliDecompressSync(Uint8Array.fromBase64(packed.brotli)));
  // Safe cast: the generator script validates the data.
  return JSON.parse(text) as Descriptions;
}
