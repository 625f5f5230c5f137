/** Separates the data of a database's earlier major version from the storage that it has got in its upgrade. */
import { posix } from "node:path";
import type { Workload } from "../../../cluster/inventory/workloads.ts";
import type { ChosenMember } from "./plan.ts";
import type { BackupDataReader } from "./restore_data.ts";
import { formerConsumerOf } from "./unused_data.ts";

type ListFiles = (path: string) => ReturnType<BackupDataReader["listSnapshotFiles"]>;

/** Searches two levels for the data directory, because version 18 keeps it in 18/docker. */
async function hasTablespace(list: ListFiles, directory = "", levels = 2): Promise<boolean> {
  const children = (await list(directory)).entries.filter(({ type, path }) => type === "dir" && path !== directory);
  const links = children.find(({ path }) => posix.basename(path) === "pg_tblspc");
  if (links !== undefined) return (await list(links.path)).entries.length > 1;
  for (const { path } of levels > 0 ? children : []) if (await hasTablespace(list, path, levels - 1)) return true;
  return false;
}

/**
 * Leaves out the new storage. Anything that both versions mount, such as an init script, puts it in one group with the
 * old data, although no pod uses the two together. With a tablespace it stays, because the restore would replace files
 * of the running version.
 */
export async function withoutUpgradedData(
  members: readonly ChosenMember[],
  liveWorkloads: readonly Workload[],
  reader: BackupDataReader,
): Promise<ChosenMember[]> {
  const upgraded = new Set<string>();
  for (const member of members) {
    const [consumer, snapshot] = [formerConsumerOf(member, liveWorkloads), member.data?.snapshot];
    if (!consumer?.isUpgraded || snapshot === undefined) continue;
    if (await hasTablespace((path) => reader.listSnapshotFiles(snapshot, path))) return [...members];
    upgraded.add(consumer.name);
  }
  return members.filter(
    ({ saved, live }) => saved !== undefined || !live?.workloads.some(({ name }) => upgraded.has(name)),
  );
}
