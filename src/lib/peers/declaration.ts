/** Returns the first group of `pattern` in an executable, which may be built for another system. */
export async function findDeclaration(
  executable: AsyncIterable<Uint8Array>,
  pattern: RegExp,
): Promise<string | undefined> {
  const decoder = new TextDecoder("latin1");
  let previousEnd = "";
  for await (const chunk of executable) {
    const text = previousEnd + decoder.decode(chunk);
    const value = pattern.exec(text)?.[1];
    if (value !== undefined) return value;
    previousEnd = text.slice(-64);
  }
  return undefined;
}
