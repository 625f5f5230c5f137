import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import type { ConversionContext, LocalFile } from "./context.ts";

export interface FileVolume {
  /** The entry for the pod's `volumes`. */
  readonly volume: Readonly<Record<string, unknown>>;
  /** Set if the mount is a single file. */
  readonly subPath: string | undefined;
  /** Changes whenever a file's path, content or executable bits change. */
  readonly digest: string;
}

interface FileTarget {
  readonly name: string;
  readonly volumeName: string;
  /** True if the files are known to hold secrets, so their text must not influence other objects. */
  readonly isPrivate: boolean;
  /**
   * If true, the files keep their modes. By default they are made world-readable, because the mounted copies are owned
   * by root and the container may run as another user.
   */
  readonly keepsMode?: boolean;
}

/**
 * Copies local files into a Secret, and returns the volume that mounts them. A ConfigMap is never used, because any
 * file may hold a password, and the `view` role can read ConfigMaps.
 */
export function filesToSecret(
  { addObject, labels, fileTexts }: ConversionContext,
  { name, volumeName, isPrivate, keepsMode = false }: FileTarget,
  files: readonly LocalFile[],
): FileVolume {
  const data: Record<string, string> = {};
  const items = files.map(({ path, mode, bytes }, index) => {
    const key = keyOf(path, index);
    data[key] = Buffer.from(bytes).toString("base64");
    if (!isPrivate) fileTexts.push(textOf(bytes) ?? "");
    const worldReadableMode = (mode & 0o111) === 0 ? 0o444 : 0o555;
    return { key, path: path === "" ? key : path, mode: keepsMode ? mode & 0o777 : worldReadableMode };
  });
  addObject({ apiVersion: "v1", kind: "Secret", metadata: { name, labels }, type: "Opaque", data });
  return {
    volume: { name: volumeName, secret: { secretName: name, items } },
    subPath: files.length === 1 && files[0]?.path === "" ? items[0]?.path : undefined,
    digest: digestOfFiles(files),
  };
}

export function digestOfFiles(files: readonly LocalFile[]): string {
  const hash = sha256.create();
  for (const { path, mode, bytes } of files)
    hash.update(Buffer.from(`${path}\0${mode & 0o111}\0${bytes.length}\0`)).update(bytes);
  return bytesToHex(hash.digest()).slice(0, 16);
}

/** Converts a file path to a Secret key, which may contain only letters, digits, "-", "_" and ".". */
function keyOf(path: string, index: number): string {
  // The path is empty if the mount is a single file.
  if (path === "") return "content";
  const key = path.replaceAll(/[^\w.-]+/g, "_");
  return key === path ? key : `${index}-${key}`.slice(0, 250);
}

function textOf(bytes: Uint8Array): string | undefined {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return text.includes("\0") ? undefined : text;
  } catch {
    return undefined;
  }
}
