/**
 * The format of a backup before encryption: a tar archive, so that standard tools can also read it.
 *
 *   manifest.json      describes the backup (Manifest)
 *   pki/...            the cluster CA, the administrator's token, and the store's encryption keys
 *   store/000001 ...   the state: one snapshot file (store/snapshot/format.ts), in consecutive chunks
 *   SHA256SUMS         checksums of all earlier entries, as by sha256sum; if missing, the archive is truncated
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import { readTar, type TarHeader, TruncatedArchive, tarEnd, tarHeader, tarPadding } from "../../lib/tar.ts";
import { type LoadedSnapshot, SnapshotDecoder, type SnapshotState } from "../../store/snapshot/format.ts";
import { BackupError } from "./backup_error.ts";

/**
 * The archive format's version. Increment it if existing readers could not restore the new format. Every version must
 * stay readable.
 */
const formatVersion = 1;

export const Manifest = z.object({
  version: z.int().min(1),
  /** When the backup was taken, in RFC 3339 format. */
  created: z.string(),
  /** The UID of the kube-system namespace, which clients use as the cluster's identity. */
  clusterUid: z.string(),
  /** The newest store revision that the backup can restore. */
  revision: z.int(),
  /** The oldest store revision that the backup can restore. */
  oldestRevision: z.int(),
  /** The Wherry version that wrote the backup, such as "0.1.0". */
  wherry: z.string(),
  /** The `wherry up` flags and values that a restored server must also use. */
  settings: z.record(z.string(), z.string()),
  /**
   * True if the backup includes volume data. A key file and a volume manifest are then stored next to the archive.
   * False if the backup contains only Kubernetes objects. Absent if a client before 0.2.0 or server took the backup.
   */
  hasVolumeData: z.boolean().optional(),
});
export type Manifest = z.infer<typeof Manifest>;

/**
 * The credential files in a backup. Without them, clients would not trust the restored cluster, and its Secrets could
 * not be decrypted.
 */
export const credentialFiles = ["ca.key", "ca.crt", "admin.token", "encryption.keys"] as const;
export type CredentialFile = (typeof credentialFiles)[number];
export type Credentials = Readonly<Record<CredentialFile, Uint8Array>>;

export type BackupInfo = Omit<Manifest, "version" | "revision" | "oldestRevision">;

export interface Backup {
  readonly manifest: Manifest;
  readonly credentials: Credentials;
  readonly snapshot: LoadedSnapshot;
}

/** The API path that returns a new archive. */
export const backupApiPath = (hasVolumeData: boolean): string => `/wherry/v1/backup?hasVolumeData=${hasVolumeData}`;

const encoder = new TextEncoder();
const checksumsPath = "SHA256SUMS";
const isCredential = (name: string): name is CredentialFile => credentialFiles.some((known) => known === name);

/**
 * Streams a backup as a tar archive, and verifies the snapshot along the way. Throws a `Corrupt` StoreError if the
 * snapshot is damaged or incomplete.
 */
export async function* writeArchive(
  info: BackupInfo,
  credentials: Credentials,
  snapshot: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const modifiedAt = Math.floor(Date.parse(info.created) / 1000);
  let checksums = "";
  const entry = function* (path: string, pieces: readonly Uint8Array[]): Generator<Uint8Array> {
    const hash = createHash("sha256");
    for (const piece of pieces) hash.update(piece);
    if (path !== checksumsPath) checksums += `${hash.digest("hex")}  ${path}\n`;
    const size = pieces.reduce((total, { length }) => total + length, 0);
    const header: TarHeader = { path, type: "file", mode: 0o600, size, modifiedAt };
    yield tarHeader(header);
    yield* pieces;
    yield tarPadding(size);
  };
  const snapshotDecoder = new SnapshotDecoder("the cluster's state", { versions: "verifyOnly" });
  let state: SnapshotState | undefined;
  let partNumber = 0;
  let pieces: Uint8Array[] = [];
  const flush = function* (): Generator<Uint8Array> {
    if (pieces.length > 0) yield* entry(`store/${String(++partNumber).padStart(6, "0")}`, pieces);
    pieces = [];
  };
  for await (const piece of snapshot) {
    snapshotDecoder.push(piece);
    pieces.push(piece);
    if (state === undefined && snapshotDecoder.state !== undefined) {
      state = snapshotDecoder.state;
      const { revision, compactRevision } = state;
      const manifest: Manifest = {
        version: formatVersion,
        ...info,
        revision,
        oldestRevision: Math.max(1, compactRevision),
      };
      yield* entry("manifest.json", [encoder.encode(`${JSON.stringify(manifest, null, 2)}\n`)]);
      for (const name of credentialFiles) yield* entry(`pki/${name}`, [credentials[name]]);
    }
    if (state !== undefined && pieces.length >= 8) yield* flush();
  }
  snapshotDecoder.finish();
  yield* flush();
  yield* entry(checksumsPath, [encoder.encode(checksums)]);
  yield tarEnd;
}

/**
 * Reads and verifies a backup. `name` is used in error messages. With `versions: "verifyOnly"`, the whole snapshot is
 * verified, but the stored objects are not kept in memory. Throws BackupError if the input is not a backup, is damaged,
 * or has a newer format.
 */
export async function readArchive(
  name: string,
  archive: AsyncIterable<Uint8Array>,
  options?: { readonly versions: "load" | "verifyOnly" },
): Promise<Backup> {
  let manifest: Manifest | undefined;
  let checksums: string | undefined;
  const credentialContents: Partial<Record<CredentialFile, Uint8Array>> = {};
  const snapshotDecoder = new SnapshotDecoder(`the state in ${name}`, options);
  const actualChecksums: string[] = [];
  try {
    for await (const { path, content } of readTar(archive)) {
      const isSnapshotPart = path.startsWith("store/");
      const hash = createHash("sha256");
      const pieces: Uint8Array[] = [];
      for await (const piece of content) {
        hash.update(piece);
        if (isSnapshotPart) snapshotDecoder.push(piece);
        else pieces.push(piece.slice());
      }
      const bytes = new Uint8Array(Buffer.concat(pieces));
      if (path === checksumsPath) checksums = new TextDecoder().decode(bytes);
      else actualChecksums.push(`${hash.digest("hex")}  ${path}\n`);
      if (path === "manifest.json") manifest = readManifest(name, bytes);
      const file = path.replace(/^pki\//, "");
      if (file !== path && isCredential(file)) credentialContents[file] = bytes;
    }
  } catch (cause) {
    if (cause instanceof TruncatedArchive)
      throw new BackupError(`${name} is truncated: use another copy of the backup`, { cause });
    throw cause;
  }
  if (manifest === undefined) throw new BackupError(`${name} is not a Wherry backup: it has no manifest.json`);
  if (checksums !== actualChecksums.join(""))
    throw new BackupError(
      `${name} is ${checksums === undefined ? "truncated" : "damaged"}: ${checksumsPath} ${checksums === undefined ? "is missing" : "does not match the contents"}. Use another copy of the backup`,
    );
  const [caKey, certificate, token, encryptionKeys] = credentialFiles.map((file) => credentialContents[file]);
  if (!caKey || !certificate || !token || !encryptionKeys)
    throw new BackupError(
      `${name} cannot be restored because at least one of these files is missing: ${credentialFiles.join(", ")}`,
    );
  const credentials = {
    "ca.key": caKey,
    "ca.crt": certificate,
    "admin.token": token,
    "encryption.keys": encryptionKeys,
  };
  return { manifest, credentials, snapshot: snapshotDecoder.finish() };
}

function readManifest(name: string, bytes: Uint8Array): Manifest {
  let content: unknown;
  try {
    content = JSON.parse(new TextDecoder().decode(bytes));
  } catch (cause) {
    throw new BackupError(`${name} is not a Wherry backup: its manifest.json is not JSON`, { cause });
  }
  const { data: versionInfo } = z.object({ version: z.int(), wherry: z.string() }).safeParse(content);
  if (versionInfo !== undefined && versionInfo.version > formatVersion)
    throw new BackupError(
      `${name} was written by a newer Wherry, ${versionInfo.wherry}: its format is version ${versionInfo.version}, and this release reads up to version ${formatVersion}. Restore it with that release`,
    );
  const parsed = Manifest.safeParse(content);
  if (parsed.success) return parsed.data;
  const problems = parsed.error.issues.map(({ path, message }) => `${path.join(".")}: ${message}`);
  throw new BackupError(`${name} cannot be read: its manifest.json is invalid: ${problems.join("; ")}`);
}
