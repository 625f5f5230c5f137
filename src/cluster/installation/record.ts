/** The record of a node's installation, `DATA-DIR/installation.json`. See DESIGN.md. */
import { z } from "zod";
import type { Disk } from "../../env/disk.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { type DiskReader, readText } from "./files.ts";

export const installationRecordFile = "installation.json";

const EarlierVersion = z.looseObject({
  version: z.string(),
  /** The version that the node was upgraded to. Absent in entries that versions before 0.2.0 wrote. */
  replacedBy: z.string().optional(),
  /**
   * The path of this version's executable, saved for a rollback. Only the newest entry has this field, and a rollback
   * clears it.
   */
  executable: z.string().optional(),
  /** The cluster backup taken before the upgrade. The node that took it keeps only the last three such backups. */
  backup: z.object({ node: z.string(), path: z.string(), passphraseFile: z.string() }).optional(),
});
export type EarlierVersion = z.infer<typeof EarlierVersion>;

/**
 * The schema allows unknown fields. After a rollback, Wherry can then rewrite the record without losing the fields of
 * its successor.
 */
const InstallationRecord = z.looseObject({
  role: z.enum(["server", "agent", "witness"]).optional(),
  /** The name under which the node last ran. It is the default at the next start. */
  nodeName: z.string().optional(),
  /** The node IP, if the cluster was joined through a private network that is not the default route's. */
  privateAddress: z.string().optional(),
  /** Set if the node has joined at a public address. It is "pending" until the first WireGuard handshake. */
  publicJoin: z.enum(["pending", "established"]).optional(),
  /** The executable that was used for the last start. */
  executable: z.string().optional(),
  /** The version that was used for the last start. */
  version: z.string().optional(),
  /** The settings that the node was last started with, by flag name. Tokens and one-time settings are omitted. */
  settings: z.record(z.string(), z.string()).default({}),
  /** The node's files outside the data directory, such as its systemd unit and environment file. */
  files: z.array(z.string()).default([]),
  /** True if the node was first started from a shell, and its flags have not yet been saved for the systemd service. */
  isSetupPending: z.boolean().optional(),
  /** The versions that `wherry upgrade` replaced, newest first. See upgrade/DESIGN.md. */
  earlierVersions: z.array(EarlierVersion).optional(),
});
export type InstallationRecord = z.infer<typeof InstallationRecord>;

/**
 * Reads the record. Returns undefined if there is no usable record, as in the data directory of a version before 0.2.1.
 */
export async function readInstallationRecord(
  disk: DiskReader,
  dataDir: string,
): Promise<InstallationRecord | undefined> {
  const text = await readText(disk, `${dataDir}/${installationRecordFile}`);
  // A damaged record must not stop the node or an uninstall. The next start writes a new one.
  return tryParseJsonAs(InstallationRecord, text);
}

/** The latest update on each disk. Updates are chained, so that they cannot overwrite each other's changes. */
const lastUpdates = new WeakMap<Disk, Promise<unknown>>();

/** Changes the record atomically and durably, and creates it if necessary. The data directory must exist. */
export function updateInstallationRecord(
  disk: Disk,
  dataDir: string,
  change: (record: InstallationRecord) => InstallationRecord,
): Promise<InstallationRecord> {
  const update = async () => {
    const before = await readInstallationRecord(disk, dataDir);
    const after = change(before ?? InstallationRecord.parse({}));
    if (JSON.stringify(after) !== JSON.stringify(before))
      await disk.writeFileAtomic(
        `${dataDir}/${installationRecordFile}`,
        new TextEncoder().encode(`${JSON.stringify(after, undefined, 2)}\n`),
      );
    return after;
  };
  const result = (lastUpdates.get(disk) ?? Promise.resolve()).then(update, update);
  lastUpdates.set(disk, result);
  return result;
}
