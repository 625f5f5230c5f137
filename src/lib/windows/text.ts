/** Decodes UTF-8, or UTF-16 with a byte order mark, as PowerShell's `>` writes it. The mark is dropped. */
export function decodeWithBom(bytes: Uint8Array): string {
  const mark = (bytes[0] ?? 0) * 256 + (bytes[1] ?? 0);
  return new TextDecoder(mark === 0xfffe ? "utf-16le" : mark === 0xfeff ? "utf-16be" : "utf-8").decode(bytes);
}
