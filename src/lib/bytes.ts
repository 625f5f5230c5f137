/**
 * Concatenates byte arrays into a plain Uint8Array. `Buffer.concat` would return a Buffer, whose `slice` method shares
 * memory instead of copying.
 */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}
