/**
 * Concatenates byte arrays into a plain Uint8Array. Unlike with `Buffer.concat`, calling `slice` on the result makes a
 * copy instead of a view.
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
