/**
 * Lists the deletions that `wherry undelete` can undo. It joins the API objects that the leader saved at deletion time
 * with the data in each node's trash.
 */

import type { KeepReason } from "../../../cluster/inventory/gate.ts";
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { quoted } from "../../../wherry_api/deploy/shell_argument.ts";
import type { VolumeCluster } from "../cluster.ts";
import { type DeletionSummary, listDeletionRecords, removeDeletionRecord } from "./deletion_records.ts";
import { dataKeyOf, holderStateOf, isSecondaryCopy, replacementInfoOf, whyKeepEntry } from "./keep.ts";
import { listTrash, purgeFromTrash, type TrashedFiles, type TrashListing } from "./operations.ts";
import { separateDeletions } from "./repeated_deletions.ts";

export type NodeTrashEntry = TrashListing["entries"][number] & {
  readonly nodeName: string;
  /**
   * Overrides the key by which entries are grouped into deletions, which is normally the claim's UID. The same UID can
   * be deleted twice, because a cluster restore brings a claim back with its old UID. The entries of the earlier
   * deletion then get this key, so that the two deletions stay separate.
   */
  readonly ownKey?: string;
  /** Why the entry is exempt from expiry and from purging under disk pressure. Absent if it is not exempt. */
  readonly keptBecause?: KeepReason | undefined;
};

export interface Deletion {
  readonly id: string;
  /**
   * What was deleted. "path" means a bind mount or a host path, in which case `name` is that path. "file" means a part
   * of a volume, in which case `name` is CLAIM/PATH.
   */
  readonly kind: "namespace" | "app" | "pvc" | "path" | "file";
  readonly namespace: string;
  readonly name: string;
  /** Why the data is in the trash (a TrashReason value). */
  readonly reason: string;
  readonly deletedAtMs: number;
  /** When the deletion expires. If `keptBecause` is set, only the saved API objects expire, and the data stays. */
  readonly expiresAtMs: number;
  readonly keptBecause: KeepReason | undefined;
  /** An ID shared by the volumes and paths that one operation, such as a restore, replaced together. */
  readonly group: string | undefined;
  /** A summary of the saved API objects. Undefined if the trash has only data. */
  readonly recordSummary: DeletionSummary | undefined;
  /**
   * The trash entries that contain the data. A replicated volume has an entry on its primary node (the "holder"), and
   * one on each other node that had copies or snapshots of it.
   */
  readonly entries: readonly NodeTrashEntry[];
}

export type NodeTrashedFiles = TrashedFiles & { readonly nodeName: string };

export interface TrashContents {
  /** Newest first. */
  readonly deletions: readonly Deletion[];
  /** Newest first. No undelete brings these back. */
  readonly savedFiles: readonly NodeTrashedFiles[];
  /** The trash retention period of each node that responded. */
  readonly retentionMsByNode: ReadonlyMap<string, number>;
  /** The error of each node that did not respond. */
  readonly unreachableNodes: ReadonlyMap<string, string>;
}

/** Lists the deletions. A node that has not responded when `signal` is aborted counts as unreachable. */
export async function listDeletions(
  { client, nodeRpc }: VolumeCluster,
  { withSizes = false, signal }: { readonly withSizes?: boolean; readonly signal?: AbortSignal } = {},
): Promise<TrashContents> {
  const [{ summaries }, nodes] = await Promise.all([listDeletionRecords(client), client.listAll(nodeKind)]);
  const retentionMsByNode = new Map<string, number>();
  const unreachableNodes = new Map<string, string>();
  const savedFiles: NodeTrashedFiles[] = [];
  const listings = nodes.items.map(async ({ metadata: { name: nodeName } }) => {
    try {
      const listing = await nodeRpc.call(nodeName, listTrash, { sizes: withSizes }, signal && { signal });
      retentionMsByNode.set(nodeName, listing.retentionMs);
      savedFiles.push(...(listing.savedFiles ?? []).map((files) => ({ ...files, nodeName })));
      return listing.entries.map((entry) => ({ ...entry, nodeName }));
    } catch (error) {
      if (error instanceof StatusError && error.code === 403) throw error;
      unreachableNodes.set(nodeName, describeError(error));
      return [];
    }
  });
  const listedEntries = separateDeletions((await Promise.all(listings)).flat(), summaries);
  const entries = listedEntries.map((entry): NodeTrashEntry => {
    const holder = replicaRecordOf(entry.volume)?.holder ?? "";
    const holderEntries = retentionMsByNode.has(holder)
      ? listedEntries.filter(({ nodeName }) => nodeName === holder)
      : undefined;
    const entryState = { isEmpty: entry.isEmpty, holder: holderStateOf(entry, holderEntries) };
    return { ...entry, keptBecause: whyKeepEntry(entry, entryState) };
  });
  const byKey = Map.groupBy(
    entries.toSorted((a, b) => Number(isSecondaryCopy(a)) - Number(isSecondaryCopy(b))),
    dataKeyOf,
  );
  const expiryOf = ({ trashedAtMs, nodeName }: NodeTrashEntry) => trashedAtMs + (retentionMsByNode.get(nodeName) ?? 0);
  const entryFields = (ownEntries: readonly NodeTrashEntry[]) => ({
    entries: ownEntries,
    keptBecause: ownEntries.find(({ keptBecause }) => keptBecause)?.keptBecause,
    group: ownEntries.map((entry) => replacementInfoOf(entry).group).find((group) => group !== undefined),
  });
  const deletionsWithSavedObjects = summaries.map((recordSummary): Deletion => {
    const { id, kind, namespace, name, deletedAtMs, claims } = recordSummary;
    const ownEntries = [
      ...new Set([...claims.flatMap(({ uid }) => byKey.get(uid) ?? []), ...entries.filter((each) => each.id === id)]),
    ];
    const expiresAtMs = Math.min(
      deletedAtMs + recordSummary.retentionMs,
      ...ownEntries.filter((each) => !isSecondaryCopy(each)).map(expiryOf),
    );
    const { group = recordSummary.group, ...data } = entryFields(ownEntries);
    return { id, kind, namespace, name, reason: "deleted", deletedAtMs, expiresAtMs, recordSummary, group, ...data };
  });
  const assignedEntries = new Set(deletionsWithSavedObjects.flatMap((deletion) => deletion.entries));
  const dataOnlyDeletions = [...byKey.values()].flatMap((all): Deletion[] => {
    const dataOnlyEntries = all.filter((entry) => !assignedEntries.has(entry));
    const [entry] = dataOnlyEntries;
    if (entry === undefined) return [];
    const times = { deletedAtMs: entry.trashedAtMs, expiresAtMs: expiryOf(entry) };
    const reason = isSecondaryCopy(entry) ? "deleted" : entry.reason;
    return [
      {
        id: entry.id,
        ...subjectOf(entry),
        reason,
        ...times,
        recordSummary: undefined,
        ...entryFields(dataOnlyEntries),
      },
    ];
  });
  const deletions = [...deletionsWithSavedObjects, ...dataOnlyDeletions].sort((a, b) => b.deletedAtMs - a.deletedAtMs);
  savedFiles.sort((a, b) => b.stoppedMs - a.stoppedMs);
  return {
    deletions: deletions.map(ungroupIfRepeated),
    savedFiles,
    retentionMsByNode,
    unreachableNodes,
  };
}

/**
 * Clears a deletion's `group` if an older deletion has the same name and group. `all` must be sorted newest first.
 *
 * Such duplicates appear if a restore or similar operation is interrupted and then repeated. The older deletion holds
 * the workload's original data. The newer one holds only what the interrupted attempt wrote, so it does not belong in
 * the group.
 */
function ungroupIfRepeated(deletion: Deletion, index: number, all: readonly Deletion[]): Deletion {
  const { group, namespace, name } = deletion;
  const isSameMember = (other: Deletion) =>
    other.group === group && other.namespace === namespace && other.name === name;
  return group !== undefined && all.findLastIndex(isSameMember) > index ? { ...deletion, group: undefined } : deletion;
}

function subjectOf(entry: NodeTrashEntry): Pick<Deletion, "kind" | "namespace" | "name"> {
  const { volume, hostPath, file, originalPath } = entry;
  if (hostPath !== undefined)
    return { kind: "path", namespace: hostPath.namespace, name: hostPath.path ?? originalPath };
  const { namespace = "", name = volume.metadata.name } = volume.spec.claimRef ?? {};
  if (file !== undefined) return { kind: "file", namespace, name: `${file.claim}/${file.path}` };
  return { kind: "pvc", namespace, name };
}

/** Whether a deletion of this kind has workloads and several claims, which all come back together. */
export const hasWorkloads = (kind: Deletion["kind"]): boolean => kind === "namespace" || kind === "app";

/** Returns one trash entry for each volume. For a replicated volume, it prefers the entry on the primary node. */
export function oneEntryPerVolume({ entries }: Pick<Deletion, "entries">): NodeTrashEntry[] {
  return [...Map.groupBy(entries, dataKeyOf).values()].flatMap((ownEntries) => ownEntries.slice(0, 1));
}

/** Whether the primary data (as opposed to a replica) of any deleted claim is missing from the trash entries. */
export const isMissingPrimaryData = ({ recordSummary, entries }: Deletion): boolean =>
  entries.filter((entry) => !isSecondaryCopy(entry)).length < (recordSummary?.claims.length ?? 1);

/** Returns the command that undoes the deletion. */
export const undeleteCommand = ({ kind, namespace, name, id }: Deletion): string =>
  `wherry undelete ${kind} ${quoted(name)}${kind === "namespace" ? "" : ` -n ${namespace}`} --id ${id}`;

/**
 * Permanently removes a deletion's data and its saved API objects. The objects are removed last, so that an interrupted
 * purge can be repeated.
 */
export async function purgeDeletion(
  { client, nodeRpc }: VolumeCluster,
  { kind, entries, recordSummary }: Deletion,
): Promise<void> {
  for (const { nodeName, id } of entries) await nodeRpc.call(nodeName, purgeFromTrash, { id });
  // The kinds differ if only one claim of an app is purged.
  if (recordSummary?.kind === kind) await removeDeletionRecord(client, recordSummary.id);
}
