import { brotliDecompressSync } from "node:zlib";

/** Keyed by definition, then by field name. The key "" holds the definition's own description. */
export type Descriptions = Readonly<Record<string, Readonly<Record<string, string>> | undefined>>;

/**
 * Loads Kubernetes' published descriptions for `kubectl explain`. They are embedded compressed in descriptions.json,
 * which scripts/api_descriptions.ts generates and which contains the license notice. They are not cached, because they
 * take a megabyte when decompressed.
 */
export async function loadDescriptions(): Promise<Descriptions> {
  const { default: packed } = await import("./descriptions.json", { with: { type: "json" } });
  const text = new TextDecoder().decode(brotliDecompressSync(Uint8Array.fromBase64(packed.brotli)));
  // Safe cast: the script generated this from definitions that it checked.
  return JSON.parse(text) as Descriptions;
}
