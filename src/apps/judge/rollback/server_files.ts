/** Names the files on a server that a rollback cannot restore, because they are mounted in place. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type Note, noteOf, uniqueNotes } from "../../../wherry_api/deploy/note.ts";
import type { LocalDirectories } from "../../compose/service/context.ts";
import { filesAnnotation } from "../../compose/service/context.ts";
import type { Mount } from "../../compose/service/mounts.ts";
import { serverFilesDigest } from "../../compose/volumes/binds.ts";
import { podVolumesOf, templateOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import type { DeploymentRecord } from "../../model/record/record.ts";
import type { ReleaseContent } from "../../model/releases/content.ts";

export interface CurrentFiles {
  /** The record has the digests of the last deploy. */
  readonly record: DeploymentRecord | undefined;
  readonly workloads: readonly LiveObject[];
  /** The disk of the caller's host. If that is the server, changes since the last deploy are found too. */
  readonly directories?: LocalDirectories | undefined;
}

async function digestOnDisk({ backing, path }: Mount, directories: LocalDirectories | undefined) {
  if (backing.type !== "hostPath" || directories === undefined) return undefined;
  if (backing.node === undefined || backing.node !== (await directories.nodeName())) return undefined;
  const files = (await directories.read(backing.path))?.files;
  return files === undefined || files === "tooLarge" ? "" : serverFilesDigest(files, path);
}

/** Releases from before 0.6.0 may have no `Mount.digest`, but their pod templates have one for all read-only files. */
function hasOtherReadOnlyFiles(
  stored: AnyObject | undefined,
  live: AnyObject | undefined,
  { backing }: Mount,
): boolean {
  const before = templateOf(stored)?.metadata?.annotations?.[filesAnnotation];
  const now = templateOf(live)?.metadata?.annotations?.[filesAnnotation];
  const isFile = podVolumesOf(templateOf(stored)?.spec).some(
    (one) => one.hostPath?.type === "File" && one.hostPath?.path === fieldOf(backing, "path"),
  );
  return isFile && before !== undefined && now !== undefined && before !== now;
}

export async function changedServerFileNotes(
  { services, objects }: Pick<ReleaseContent, "services" | "objects">,
  number: number,
  { record, workloads, directories }: CurrentFiles,
): Promise<Note[]> {
  const notes: Note[] = [];
  for (const { name, workload, mounts } of services)
    for (const mount of mounts) {
      const { backing, digest, identity, path } = mount;
      if (backing.type !== "hostPath") continue;
      const recorded = record?.services.find((one) => one.name === name)?.mounts.find((one) => one.path === path);
      const stored = objects.find((one) => one.metadata.name === workload && templateOf(one));
      const live = workloads.find((one) => one.name === workload && one.kind.kind === stored?.kind)?.object;
      const current = digest && ((await digestOnDisk(mount, directories).catch(() => undefined)) ?? recorded?.digest);
      const hasChanged = digest
        ? (current ?? digest) !== digest
        : !mount.isWritable && hasOtherReadOnlyFiles(stored, live, mount);
      const source = identity?.type === "path" ? identity.source : backing.path;
      if (hasChanged)
        notes.push(
          noteOf`FileNotRestored: ${source} ${digest ? "has" : "may have"} changed since release ${number}, and is not restored, because it is mounted from ${backing.node ?? "the server"}. To undo that change too, edit ${backing.path} and deploy`,
        );
    }
  return uniqueNotes(notes);
}
