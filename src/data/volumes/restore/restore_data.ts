/** Reads a backup's volume data through the nodes of a running cluster. */

import { type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { describeError } from "../../../env/log.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { objectNamesInBackup } from "../../backup/objects.ts";
import type { Repository } from "../repository/repository.ts";
import type { Snapshot } from "../repository/restic.ts";
import { BackupContents, type ChosenSnapshot, type EarlierData } from "./contents.ts";
import type { RestoreContext, RestoreSource } from "./context.ts";
import { readyNodes } from "./group_node.ts";
import { isRestorableItem } from "./members.ts";
import type { NodeMap } from "./node_map.ts";
import { downloadDump, listFiles, listSnapshots } from "./operations.ts";
import { savedInventoryInput } from "./saved_inventory.ts";

/** One namespace of a backup. */
export interface SavedNamespace {
  readonly input: InventoryInput;
  readonly items: readonly Item[];
  readonly contents: BackupContents;
}

interface OpenRepository {
  readonly repository: Repository;
  readonly snapshots: readonly Snapshot[];
  /** A node that can read the repository. */
  readonly readerNode: string;
}

export class BackupDataReader {
  readonly source: RestoreSource;
  readonly repository: Repository;
  readonly nodeMap: NodeMap;
  /**
   * The backup's contents, for looking up images and database dumps. For volumes, use `readNamespace(...).contents`
   * instead, which skips data that belongs to an earlier namespace of the same name.
   */
  readonly contents: BackupContents;
  readonly #context: RestoreContext;
  readonly #openRepository: OpenRepository;

  private constructor(context: RestoreContext, source: RestoreSource, nodeMap: NodeMap, opened: OpenRepository) {
    this.source = source;
    this.repository = opened.repository;
    this.nodeMap = nodeMap;
    this.contents = new BackupContents(source, opened.snapshots, []);
    this.#context = context;
    this.#openRepository = opened;
  }

  /**
   * Opens the backup through a ready node, so that the CLI does not need restic. Returns undefined if the backup has no
   * volume data.
   */
  static async open(
    context: RestoreContext,
    source: RestoreSource,
    nodeMap: NodeMap,
  ): Promise<BackupDataReader | undefined> {
    const { repository } = source;
    if (repository === undefined) return undefined;
    const problems: string[] = [];
    for (const readerNode of await readyNodes(context)) {
      const snapshots = await context.nodeRpc
        .call(readerNode, listSnapshots, { repository })
        .catch((error: unknown) => void problems.push(`node ${readerNode}: ${describeError(error)}`));
      if (snapshots !== undefined)
        return new BackupDataReader(context, source, nodeMap, { repository, snapshots, readerNode });
    }
    throw new BackupError(
      `the backup's volume data cannot be read, so nothing was restored: ${problems.join("; ")}. To restore only objects, run wherry restore with --no-volumes`,
    );
  }

  readNamespace(namespace: string, revision?: number): SavedNamespace {
    const input = savedInventoryInput(this.source.backup, [namespace], revision, this.#context.random);
    const contents = new BackupContents(this.source, this.#openRepository.snapshots, input.namespaces);
    const items = takeInventory(input).filter((item) => item.namespace === namespace);
    // Volumes that the same pods use form a group. If a Compose project was down during this backup, there were no pods
    // to derive its groups from, so use the groups from an earlier backup.
    const unusedItemIds = new Set(items.flatMap(({ id, workloads }) => (workloads.length === 0 ? [id] : [])));
    const groupOf = (item: Item) => contents.formerGroupOf(item)?.members.find(({ id }) => unusedItemIds.has(id))?.id;
    return { input, items: items.map((item) => ({ ...item, group: groupOf(item) ?? item.group })), contents };
  }

  /** If this backup lacks the app, claim or host path, returns the newest earlier backup that has its data. */
  earlierBackupFor(namespace: string, claimOrPath: string | undefined, revision?: number): string | undefined {
    const hasNamespace = objectNamesInBackup(this.source.backup, "namespaces", revision).includes(namespace);
    if (hasNamespace && claimOrPath?.startsWith("/"))
      return this.onlyInEarlierBackups(namespace, revision).find(({ name }) => name === claimOrPath)?.backup;
    const input = hasNamespace ? this.readNamespace(namespace, revision).input : {};
    const claims = input.claims ?? [];
    // Removing an app leaves its namespace.
    const isInBackup =
      claimOrPath === undefined
        ? claims.length > 0 || workloadsOf(input).length > 0
        : claims.some(({ metadata }) => metadata.name === claimOrPath);
    return isInBackup ? undefined : this.contents.earlierBackupWith(namespace, claimOrPath);
  }

  onlyInEarlierBackups(namespace: string, revision?: number): EarlierData[] {
    const { items, contents } = this.readNamespace(namespace, revision);
    return contents.onlyInEarlierBackups(namespace, items);
  }

  /** Lists the entry at `path` in a backed-up volume ("" is its root), and its direct children up to a limit. */
  async listVolumeFiles(volumeName: string, path: string) {
    const { volumes = [] } = savedInventoryInput(this.source.backup, ["kube-system"], undefined, this.#context.random);
    const namespace = volumes.find(({ metadata }) => metadata.name === volumeName)?.spec.claimRef?.namespace;
    const saved = namespace === undefined ? undefined : this.readNamespace(namespace);
    const item = saved?.items.find(({ volume }) => volume?.metadata.name === volumeName);
    const snapshot = saved && item && chooseSnapshotFor(saved, item)?.snapshot;
    if (snapshot === undefined) throw new BackupError(`${this.source.path} has no data for the volume ${volumeName}`);
    return this.listSnapshotFiles(snapshot, path);
  }

  listSnapshotFiles(snapshot: Snapshot, path: string) {
    const { repository, readerNode } = this.#openRepository;
    return this.#context.nodeRpc.call(readerNode, listFiles, { repository, snapshot, path: path || undefined });
  }

  /**
   * Returns the snapshot with the dump of a pod or a Compose service. Throws if neither this backup nor an earlier
   * one has it.
   */
  dumpOf(namespace: string, podName: string): ChosenSnapshot {
    const items = objectNamesInBackup(this.source.backup, "namespaces").includes(namespace)
      ? this.readNamespace(namespace).items
      : [];
    const item = items.find(({ kind, workloads }) => kind === "dump" && workloads[0]?.pod?.metadata.name === podName);
    const dump = this.contents.findDump(namespace, podName, item?.id);
    if (dump !== undefined) return dump;
    throw new BackupError(
      `${this.source.path} has no dump of the pod ${namespace}/${podName}. It has dumps of: ${this.contents.dumpedPods().join(", ") || "no pod"}`,
    );
  }

  readDump({ snapshot }: ChosenSnapshot): Promise<AsyncIterable<Uint8Array>> {
    const { repository, readerNode } = this.#openRepository;
    return this.#context.nodeRpc.stream(
      readerNode,
      downloadDump,
      { repository, snapshot },
      new AbortController().signal,
    );
  }
}

/**
 * Chooses the snapshot for restoring a single item under a new name. Prefers the backup that would be chosen for the
 * item's whole group (all data that the same pods use), so that items restored one at a time still come from the same
 * backup.
 */
export function chooseSnapshotFor({ items, contents }: SavedNamespace, item: Item): ChosenSnapshot | undefined {
  const group = items.filter((each) => each.group === item.group && isRestorableItem(each));
  return contents.chooseForGroup(group).chosen.get(item.id) ?? contents.chooseForGroup([item]).chosen.get(item.id);
}
