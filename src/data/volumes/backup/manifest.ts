/**
 * A backup's manifest lists the items (volumes, host paths, database dumps and images) that the backup should contain,
 * and whether each item was saved. The manifest is written last, next to the archive of API objects. It is encrypted
 * with the restic repository's password, so both the cluster and anyone with the backup's key can read it.
 */

import { z } from "zod";
import { itemKinds } from "../../../cluster/inventory/item.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { Destination } from "../../backup/destination.ts";
import { manifestFileName } from "../../backup/names.ts";
import { decrypt, encrypt } from "../repository/cipher.ts";
import { writeSmallFile } from "../repository/repository.ts";
import { Consistency } from "../repository/tags.ts";
import { WalBase } from "../wal/operations.ts";

const ManifestItem = z.object({
  /** The item's ID, which is the same in every backup, such as "claim/shop/data". */
  id: z.string(),
  kind: z.enum(itemKinds),
  title: z.string(),
  namespace: z.string().optional(),
  /** The ID of the item's group. Items that are used by the same pods form a group, and must be restored together. */
  group: z.string(),
  node: z.string().optional(),
  /** The PersistentVolume's name. */
  volume: z.string().optional(),
  /** The claim that the volume was bound to. */
  claim: z.object({ name: z.string(), uid: z.string() }).optional(),
  /** The earlier claims whose data `wherry undelete` has given to this one. */
  formerClaimUids: z.array(z.string()).optional(),
  /** True if no backup is kept for the item once it is gone: it is ephemeral, read-only, or a part of a new copy. */
  isEphemeral: z.boolean().optional(),
  isReadOnly: z.boolean().optional(),
  /** The path on the node. */
  path: z.string().optional(),
  excludes: z.array(z.string()),
  /** The item's restic snapshot. Its ID may be abbreviated. */
  snapshot: z.object({ id: z.string(), bytes: z.number(), consistency: Consistency.optional() }).optional(),
  /**
   * Why the item has no snapshot, or no consistent snapshot. The causes are:
   * - "excluded": the user excluded the item.
   * - "on-request": saving the item is opt-in, and the user has not opted in.
   * - "system": the item is a system directory, socket or device.
   * - "unsupported": Wherry cannot read this kind of storage, such as NFS.
   * - "deleted": the item was deleted during the backup.
   * - "failed": saving the item failed. Only this cause is an error.
   */
  gap: z
    .object({
      cause: z.enum(["excluded", "on-request", "system", "unsupported", "deleted", "failed"]),
      reason: z.string(),
    })
    .optional(),
  /** Set if the snapshot is a base for a database's log (../wal/DESIGN.md). */
  wal: WalBase.optional(),
});
export type ManifestItem = z.infer<typeof ManifestItem>;

export const DataManifest = z.object({
  version: z.literal(1),
  /** The archive's file name. */
  backup: z.string(),
  /** The UID of the kube-system namespace, which identifies the cluster. The archive records the same UID. */
  clusterUid: z.string(),
  /** The creation time, in RFC 3339 format. */
  created: z.string(),
  /** The SHA-256 of the encrypted archive and key file, by file name, for those who cannot decrypt them. */
  checksums: z.record(z.string(), z.string()).optional(),
  items: z.array(ManifestItem),
});
export type DataManifest = z.infer<typeof DataManifest>;

/** The file's first line. It is followed by the encrypted JSON. */
const header = Buffer.from("wherry-manifest-1\n");
const maxManifestBytes = 64 * 1024 * 1024;

/** The key depends on the archive's name, so a manifest is valid only for its own backup. */
const purposeOf = (backup: string): string => `manifest key of ${backup}`;

export async function writeManifest(destination: Destination, manifest: DataManifest, password: string): Promise<void> {
  const plaintext = Buffer.from(JSON.stringify(manifest));
  const file = Buffer.concat([header, encrypt(password, purposeOf(manifest.backup), plaintext)]);
  await writeSmallFile(destination, manifestFileName(manifest.backup), file);
}

/**
 * Reads a backup's manifest. Returns undefined if there is none, because the backup has no volume data, was
 * interrupted, or is from a version before 0.2.1.
 */
export async function readManifest(
  destination: Destination,
  backup: string,
  password: string,
): Promise<DataManifest | undefined> {
  const name = manifestFileName(backup);
  const stored = (await destination.list()).find((file) => file.name === name);
  if (stored === undefined) return undefined;
  const damagedError = (cause?: unknown) =>
    new BackupError(
      `the manifest ${destination.name}/${name} is damaged, or belongs to another backup. Use another backup, or another copy of this file. If you remove the file, the backup is restored from its snapshots alone`,
      { cause },
    );
  if (stored.bytes > maxManifestBytes) throw damagedError();
  const file = Buffer.concat(await Array.fromAsync(destination.read(name)));
  const version = /^wherry-manifest-(\d+)\n/.exec(file.subarray(0, 32).toString("latin1"))?.[1];
  if (version === undefined) throw damagedError();
  if (version !== "1")
    throw new BackupError(
      `the manifest ${destination.name}/${name} has format ${version}: restore it with a newer Wherry`,
    );
  try {
    const plaintext = decrypt(password, purposeOf(backup), file.subarray(header.length));
    return DataManifest.parse(JSON.parse(plaintext.toString()));
  } catch (cause) {
    throw damagedError(cause);
  }
}
