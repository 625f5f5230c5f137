/**
 * Coordinates the nodes during one volume backup, records the results, and writes the manifest (the list of saved and
 * missing items). An "item" is a volume, host path, dump or image. A "group" is a set of items that succeed or fail
 * together.
 */

import { createHash } from "node:crypto";
import type { ItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { Destination } from "../../backup/destination.ts";
import { keyFileName } from "../../backup/names.ts";
import type { BuiltInSettings } from "../../backup/schedule.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { type Repository, writeSmallFile } from "../repository/repository.ts";
import { writeManifest } from "./manifest.ts";
import {
  forgetOperation,
  type JobResult,
  type SaveRequest,
  type SaveResult,
  saveOperation,
  type TransferReport,
} from "./operations.ts";
import {
  hasFailed,
  type ItemOutcome,
  manifestItemOf,
  outcomeOf,
  propagateGroupFailure,
  unsavedOutcome,
} from "./outcome.ts";
import { type BackupSettings, jobsOf, reasonToLeaveOut } from "./plan.ts";
import type { NodeProblem } from "./preflight.ts";
import { type BackupAttempt, dropItemStatuses, recordOutcomes } from "./record_status.ts";
import type { VolumeBackupReport } from "./report.ts";

/** A progress event. An item is reported as `finished` once the results of its whole group are known. */
export type BackupProgress = TransferReport | { readonly finished: ItemOutcome };

export interface BackupPlan {
  readonly items: readonly Item[];
  /** The results of earlier backups, by item ID. */
  readonly statuses: ItemStatuses;
  /** The IDs in `statuses` whose items no longer exist. */
  readonly deletedItemIds: readonly string[];
  /** For each node that cannot run the backup, the reason. */
  readonly nodeProblems: ReadonlyMap<string, NodeProblem>;
  /** Whether at least one node has both restic and access to the destination. */
  readonly hasCapableNode: boolean;
  /** The restic password, and its encrypted form. Undefined if the backup has no volume data. */
  readonly key: { readonly password: string; readonly file: Buffer } | undefined;
  readonly clusterUid: string;
  /** The namespaces that a restore has copied within the last week, such as for a drill. */
  readonly newCopies: readonly string[];
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

interface Options extends VolumeCluster {
  /** The location of the restic repository, which the nodes write to. */
  readonly target: Omit<Repository, "password">;
  /** File access to the same backup location, for writing the manifest and the key file. */
  readonly destination: Destination;
  readonly settings: BackupSettings;
  readonly signal: AbortSignal;
  readonly onProgress?: (progress: BackupProgress) => void;
  readonly only?: ReadonlySet<string> | undefined;
  readonly builtIn?: BuiltInSettings | undefined;
}

export class VolumeBackup {
  readonly #options: Options;
  readonly #plan: BackupPlan;
  readonly #attempt: BackupAttempt;
  readonly #groups: ReadonlyMap<string, readonly Item[]>;
  /** The outcome of each item by ID, before a failure is propagated to the rest of its group. */
  readonly #reportedOutcomes = new Map<string, ItemOutcome>();
  readonly #outcomes: ItemOutcome[] = [];
  readonly #checksums: Record<string, string> = {};
  readonly #problems: string[];
  readonly #warnings: string[];
  /**
   * The IDs of snapshots that are no longer needed. For example, a snapshot taken while the pods ran is superseded by
   * the consistent snapshot taken afterwards.
   */
  readonly #supersededSnapshots: string[] = [];
  /** Makes the groups finish one at a time, because they all write their results to the same ConfigMap. */
  #finishGroupQueue = Promise.resolve();
  /** The node that runs `restic forget` at the end: any node that reported superseded snapshots. */
  #nodeForForget: string | undefined;

  constructor(options: Options, plan: BackupPlan, backupName: string) {
    this.#options = options;
    this.#plan = plan;
    this.#attempt = { time: rfc3339(options.clock.now()), to: options.target.to, backup: backupName };
    this.#groups = Map.groupBy(plan.items, ({ group }) => group);
    this.#problems = [...plan.problems];
    this.#warnings = [...plan.warnings];
  }

  async run(archiveSha256?: string): Promise<VolumeBackupReport> {
    const { client, target, destination, signal } = this.#options;
    const { key, clusterUid, deletedItemIds, newCopies } = this.#plan;
    const { backup, time: created } = this.#attempt;
    if (archiveSha256 !== undefined) this.#checksums[backup] = archiveSha256;
    const itemsByNode = Map.groupBy(
      this.#plan.items.filter((item) => !this.#recordIfSkipped(item)),
      ({ node = "" }) => node,
    );
    const repository = key && { ...target, password: key.password };
    if (key && repository) await this.#saveOnNodes(repository, key.file, itemsByNode);
    await this.#finishGroupQueue;
    signal.throwIfAborted();
    const items = this.#outcomes.toSorted((a, b) => (a.item.id < b.item.id ? -1 : 1));
    if (repository !== undefined) {
      const entries = items
        .map(manifestItemOf)
        .map((entry) => (newCopies.includes(entry.namespace ?? "") ? { ...entry, isEphemeral: true } : entry));
      const manifest = { version: 1 as const, backup, clusterUid, created, checksums: this.#checksums, items: entries };
      await writeManifest(destination, manifest, repository.password).catch(
        this.#errorHandlerFor("write the manifest"),
      );
      await this.#forgetSuperseded(repository);
    }
    await dropItemStatuses(client, deletedItemIds).catch(this.#errorHandlerFor("record the results"));
    return { items, problems: this.#problems, warnings: this.#warnings };
  }

  /**
   * If the item is excluded or its node cannot run the backup, records that outcome and returns true. Returns false if
   * the item still has to be saved.
   */
  #recordIfSkipped(item: Item): boolean {
    const { nodeProblems, hasCapableNode } = this.#plan;
    const unsavedReason = reasonToLeaveOut(item, this.#options.settings);
    const nodeProblem = nodeProblems.get(item.node ?? "");
    if (unsavedReason !== undefined)
      this.#recordOutcome({
        ...unsavedOutcome(item, unsavedReason),
        needsSetup: !hasCapableNode && item.volume === undefined,
      });
    else if (nodeProblem !== undefined)
      this.#recordOutcome({
        ...unsavedOutcome(item, { cause: item.isReadOnly ? "excluded" : "failed", reason: nodeProblem.problem }),
        needsSetup: nodeProblem.needsSetup,
      });
    return unsavedReason !== undefined || nodeProblem !== undefined;
  }

  async #saveOnNodes(repository: Repository, keyFile: Buffer, itemsByNode: ReadonlyMap<string, readonly Item[]>) {
    const { destination, settings } = this.#options;
    const { backup } = this.#attempt;
    try {
      // Write the key file before any snapshot. It contains the encrypted restic password, which a restore needs to
      // read the snapshots.
      await writeSmallFile(destination, keyFileName(backup), keyFile);
      this.#checksums[keyFileName(backup)] = createHash("sha256").update(keyFile).digest("hex");
    } catch (error) {
      this.#errorHandlerFor("write the key file")(error);
      return this.#failRemaining([...itemsByNode.values()].flat(), describeError(error));
    }
    const { commandLimitMs, dumpLimitBytes } = settings;
    const pendingSaves: Promise<void>[] = [];
    const requests = [...itemsByNode].map(([node, items]) => {
      const jobs = jobsOf(items, this.#plan.statuses, settings.maxFreezeMs);
      const limits = { commandLimitMs, dumpLimitBytes, ...(this.#options.builtIn && { watchesRoom: true }) };
      return { node, items, request: { repository, backup, ...limits, ...jobs } };
    });
    for (const { node, items, request } of requests) {
      // Start the next node only after this one has opened the repository, so that two nodes never both create it.
      const opened = Promise.withResolvers<void>();
      pendingSaves.push(this.#saveOnNode(node, items, request, opened.resolve).finally(opened.resolve));
      await opened.promise;
    }
    await Promise.all(pendingSaves);
  }

  /** Runs the node's jobs and records their outcomes. Never throws. */
  async #saveOnNode(node: string, items: readonly Item[], request: SaveRequest, onOpened: () => void) {
    const { nodeRpc, signal, onProgress } = this.#options;
    try {
      const result = await nodeRpc.call(node, saveOperation, request, {
        signal,
        onProgress: (progress) => {
          onOpened();
          if ("finished" in progress) this.#recordResults(items, progress.finished);
          else onProgress?.(progress);
        },
      });
      this.#finishNode(node, items, result);
    } catch (error) {
      if (!signal.aborted) this.#failRemaining(items, describeError(error));
    }
  }

  #finishNode(node: string, items: readonly Item[], { results, problems, superseded }: SaveResult): void {
    this.#recordResults(items, results);
    this.#failRemaining(items, `node ${node} did not report it: back up again`);
    this.#problems.push(...problems);
    this.#supersededSnapshots.push(...superseded);
    if (superseded.length > 0) this.#nodeForForget = node;
  }

  #recordResults(items: readonly Item[], results: readonly JobResult[]): void {
    for (const result of results) {
      const item = items.find(({ id }) => id === result.item);
      if (item !== undefined) this.#recordOutcome(outcomeOf(item, result));
    }
  }

  #failRemaining(items: readonly Item[], reason: string): void {
    for (const item of items) this.#recordOutcome(unsavedOutcome(item, { cause: "failed", reason }));
  }

  /**
   * Records an item's outcome, unless the item already has an outcome. Finishes the group once every member has an
   * outcome.
   */
  #recordOutcome(outcome: ItemOutcome): void {
    const { id, group } = outcome.item;
    if (this.#reportedOutcomes.has(id)) return;
    this.#reportedOutcomes.set(id, outcome);
    const members = (this.#groups.get(group) ?? []).map((item) => this.#reportedOutcomes.get(item.id));
    if (members.every((member) => member !== undefined))
      this.#finishGroupQueue = this.#finishGroupQueue.then(() => this.#finishGroup(members));
  }

  /** Records and reports the final results of a group. Never throws. */
  async #finishGroup(reported: readonly ItemOutcome[]): Promise<void> {
    const { client, signal, onProgress, only } = this.#options;
    if (signal.aborted) return;
    const members = propagateGroupFailure(await this.#reclassifyDeleted(reported).catch(() => reported));
    this.#outcomes.push(...members);
    if (!only) await recordOutcomes(client, members, this.#attempt).catch(this.#errorHandlerFor("record the results"));
    for (const finished of members) onProgress?.({ finished });
  }

  /** Changes an item's outcome from "failed" to "deleted" if the item no longer exists. */
  async #reclassifyDeleted(members: readonly ItemOutcome[]): Promise<readonly ItemOutcome[]> {
    const mayBeDeleted = (member: ItemOutcome) =>
      hasFailed(member) && !member.item.isReadOnly && member.item.kind !== "image" && member.needsSetup === undefined;
    const failedMember = members.find(mayBeDeleted);
    if (failedMember === undefined) return members;
    const current = takeInventory(await readInventoryInput(this.#options.client, failedMember.item.namespace));
    const exists = ({ id, volume }: Item) =>
      current.some((item) =>
        volume === undefined ? item.id === id : item.volume?.metadata.uid === volume.metadata.uid,
      );
    const unsavedReason = { cause: "deleted", reason: "it was deleted during the backup" } as const;
    return members.map((member) =>
      mayBeDeleted(member) && !exists(member.item) ? unsavedOutcome(member.item, unsavedReason) : member,
    );
  }

  /**
   * Removes superseded snapshots. `restic forget` locks the whole repository, so this must run after all nodes have
   * finished.
   */
  async #forgetSuperseded(repository: Repository): Promise<void> {
    const { nodeRpc, signal } = this.#options;
    if (this.#nodeForForget === undefined) return;
    await nodeRpc
      .call(this.#nodeForForget, forgetOperation, { repository, snapshots: this.#supersededSnapshots }, { signal })
      .catch(() => {
        // A failure is harmless: the manifest does not name these snapshots, and they expire with their backup.
      });
  }

  #errorHandlerFor(action: string): (error: unknown) => void {
    return (error) => void this.#problems.push(`cannot ${action}: ${describeError(error)}`);
  }
}
