/** Verifies a release archive in the browser, and uploads it. Each node verifies it again. */

import { archivePath, chunkBytes } from "../../../../cluster/upgrade/paths.ts";
import { checksumInList } from "../../../../lib/checksum_list.ts";
import { fetchJson } from "../../api.ts";
import { strings } from "./strings.ts";

const messages = strings.upgrade;

/**
 * Computes and returns the archive's SHA-256 checksum. Throws if it differs from the checksum that the user pasted, or
 * from the entry in `checksumFile` (a SHA256SUMS file).
 */
export async function verifyArchive(
  archive: File,
  checksumFile: File | undefined,
  pastedText: string,
): Promise<string> {
  const { name, size } = archive;
  if (size === 0 || size > 2 ** 30) throw new Error(messages.invalidSize(name));
  if (checksumFile !== undefined && checksumFile.size > 2 ** 20)
    throw new Error(messages.invalidSize(checksumFile.name));
  const pastedChecksum = /^\s*([0-9a-f]{64})(\s|$)/i.exec(pastedText)?.[1]?.toLowerCase();
  if (pastedChecksum === undefined && (checksumFile === undefined || pastedText.trim() !== ""))
    throw new Error(messages.noChecksum(name));
  const listedChecksum = checksumFile && checksumInList(await checksumFile.text(), name);
  if (checksumFile !== undefined && listedChecksum === undefined) throw new Error(messages.notListed(name));
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", await archive.arrayBuffer()));
  const actual = Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("");
  for (const expected of [pastedChecksum, listedChecksum])
    if (expected !== undefined && expected !== actual)
      throw new Error(messages.checksumMismatch(name, actual, expected));
  return actual;
}

function base64Of(blob: Blob): Promise<string> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).replace(/^[^,]*,/, ""));
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(blob);
  });
}

/**
 * Uploads the archives in chunks. Returns the fields `archive` and `otherArchives` for the request that starts the
 * upgrade.
 */
export async function uploadArchives(
  archives: readonly { readonly file: File; readonly sha256: string }[],
  onProgress: (fraction: number) => void,
) {
  const uploaded: { readonly sha256: string; readonly size: number }[] = [];
  // The node that stores the upload. The first response names it, and later requests repeat that name.
  let node: string | undefined;
  for (const { file, sha256 } of archives) {
    // List the archives that were already uploaded, so that the server does not delete them.
    const size = file.size;
    const checksumsToKeep = uploaded.map((one) => one.sha256);
    for (let offset = 0; offset < size; offset += chunkBytes) {
      onProgress((uploaded.length + offset / size) / archives.length);
      const data = await base64Of(file.slice(offset, offset + chunkBytes));
      const body = JSON.stringify({ sha256, size, offset, node, keep: checksumsToKeep, data });
      ({ node } = await fetchJson<{ readonly node: string }>(archivePath, { method: "PUT", body }));
    }
    uploaded.push({ sha256, size });
  }
  const [first, ...otherArchives] = uploaded;
  return { archive: { ...first, node }, ...(otherArchives.length > 0 && { otherArchives }) };
}
