/** The record of a node's installation, `DATA-DIR/installation.json`. See DESIGN.md. */
import { z } from "zod";
import type { Disk } from "../../env/disk.ts";
import { type DiskReader, readText } from "./files.ts";

export const recordFile = "installation.json";

const EarlierVersion = z.looseObject({
  version: z.string(),
  /** Absent if an earlier release did not record it. */
  replacedBy: z.string().optional(),
  /** The saved executable. Only the newest entry has one, until the node is rolled back. */
  executable: z.string().optional(),
  /** The cluster's backup from before the upgrade. The node that took it retains the last three. */
  backup: z.object({ node: z.string(), path: z.string(), passphraseFile: z.string() }).optional(),
});
export type EarlierVersion = z.infer<typeof EarlierVersion>;

/** Loose, so that a release keeps the fields of a later one when it rewrites the record after a rollback. */
const InstallationRecord = z.looseObject({
  role: z.enum(["server", "agent", "witness"]).optional(),
  /** The executable and the version of the last start. */
  executable: z.string().optional(),
  version: z.string().optional(),
  /** The settings that the last start was given, by flag name, without tokens and one-time settings. */
  settings: z.record(z.string(), z.string()).default({}),
  /** The files outside the data directory that start and configure this node. */
  files: z.array(z.string()).default([]),
  /** A first start from a shell has begun, but has not saved its flags for the service yet. */
  isSetupPending: z.boolean().optional(),
  /** The versions that `wherry upgrade` replaced, newest first. See upgrade/DESIGN.md. */
  earlierVersions: z.array(EarlierVersion).optional(),
});
export type InstallationRecord = z.infer<typeof InstallationRecord>;

/** Undefined if there is no usable record, as in the data directory of an earlier release. */
export async function readRecord(disk: DiskReader, dataDir: string): Promise<InstallationRecord | undefined> {
  const text = await readText(disk, `${dataDir}/${recordFile}`);
  if (text === undefined) return undefined;
  try {
    return InstallationRecord.parse(JSON.parse(text));
  } catch {
    // A damaged record must not stop the node or an uninstall. The next start writes a new one.
    return undefined;
  }
}

/** The last update on each disk. Updates run in turn, so that none overwrites another. */
const updates = new WeakMap<Disk, Promise<unknown>>();

/** Changes the record atomically and durably, and creates it if necessary. The data directory must exist. */
export function updateRecord(
  disk: Disk,
  dataDir: string,
  change: (record: InstallationRecord) => InstallationRecord,
): Promise<InstallationRecord> {
  const update = async () => {
    const before = await readRecord(disk, dataDir);
    const after = change(before ?? InstallationRecord.parse({}));
    if (JSON.stringify(after) !== JSON.stringify(before))
      await disk.writeFileAtomic(
        `${dataDir}/${recordFile}`,
        new TextEncoder().encode(`${JSON.stringify(after, undefined, 2)}\n`),
      );
    return after;
  };
  const done = (updates.get(disk) ?? Promise.resolve()).then(update, update);
  updates.set(disk, done);
  return done;
}
