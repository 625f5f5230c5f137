/**
 * Looks up a file's checksum in sha256sum output, and returns it in lower case. Returns undefined if the file is not
 * listed.
 */
export function checksumInList(text: string, fileName: string): string | undefined {
  const lines = [...text.matchAll(/^([0-9a-f]{64}) [ *](.+?)\r?$/gim)];
  return lines.find((line) => line[2] === fileName)?.[1]?.toLowerCase();
}
