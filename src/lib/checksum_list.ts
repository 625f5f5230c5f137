/** A file's checksum in the output of sha256sum, in lower case. Undefined if the file is not listed. */
export function checksumInList(text: string, fileName: string): string | undefined {
  const lines = [...text.matchAll(/^([0-9a-f]{64}) [ *](.+?)\r?$/gim)];
  return lines.find((line) => line[2] === fileName)?.[1]?.toLowerCase();
}
