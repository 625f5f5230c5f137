import { brotliDecompressSync } from "node:zlib";

/** By definition: its own text under "", those of its fields under their names. */
export type Descriptions = Readonly<Record<string, Readonly<Record<string, string>> | undefined>>;

/**
 * The published descriptions, for who reads them: `kubectl explain`. They lie compressed in the executable (descriptions.json,
 * which says whose they are; scripts/api_descriptions.ts makes it) and are not kept: unpacked they weigh a megabyte.
 */
export async function loadDescriptions(): Promise<Descriptions> {
  const { default: packed } = await import("./descriptions.json", { with: { type: "json" } });
  const text = new TextDecoder().decode(brotliDecompressSync(Uint8Array.fromBase64(packed.brotli)));
  // Sound: written by the script from definitions that it checked.
  return JSON.parse(text) as Descriptions;
}
