/** Every declaration starts with this, and is shorter than `maxBytes`. */
const prefix = "wherry-";
const maxBytes = 64;

function findIn(bytes: Buffer, pattern: RegExp): string | undefined {
  for (let at = bytes.indexOf(prefix); at >= 0; at = bytes.indexOf(prefix, at + 1)) {
    const value = pattern.exec(bytes.toString("latin1", at, at + maxBytes))?.[1];
    if (value !== undefined) return value;
  }
  return undefined;
}

/**
 * Returns the first group of `pattern` in an executable, which may be built for another system. It keeps no chunk, and
 * decodes none as a whole, because that would leave as much garbage as the executable is large.
 */
export async function findDeclaration(
  executable: AsyncIterable<Uint8Array>,
  pattern: RegExp,
): Promise<string | undefined> {
  let previousEnd: Buffer = Buffer.alloc(0);
  for await (const chunk of executable) {
    const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    const seam = Buffer.concat([previousEnd, bytes.subarray(0, maxBytes)]);
    const value = findIn(seam, pattern) ?? findIn(bytes, pattern);
    if (value !== undefined) return value;
    previousEnd = Buffer.concat([previousEnd, bytes.subarray(-maxBytes)]).subarray(-maxBytes);
  }
  return undefined;
}
