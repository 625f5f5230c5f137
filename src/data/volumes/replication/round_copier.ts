/**
 * Copies a group of volumes from the holder (the node that serves them) to the standby node. A "copy" is a snapshot
 * that was taken for replication. A "round" is a set of copies, one for each volume, that were taken at the same
 * instant.
 */

import { StatusError } from "../../../kinds/meta/status_error.ts";
import { readGroupStatus } from "./copy_status.ts";
import { descendsFrom, type Lineage, readLineage, withSnapshot, writeLineage } from "./lineage.ts";
import type { NodeContext } from "./node_context.ts";
import { describeNewerCopy } from "./node_plan.ts";
import { type CopyStatus, syncCopyOperation } from "./operations.ts";
import { pruneCopies } from "./prune.ts";
import { ensureEpochMarker } from "./role_changes.ts";
import { newestRound } from "./rounds.ts";
import { type Copy, copiesOf, copyName, roundIdOf } from "./snapshot_names.ts";

/** Thrown if the standby has data that the holder lacks. */
export class StandbyIsNewerError extends Error {}

/** The holder's pool lacks a volume. */
export class LostDataError extends Error {}

export interface ConfirmedRound {
  /** The round's snapshots, one for each volume. Both nodes have them. */
  readonly copies: readonly Copy[];
  /** The monotonic time at which the volumes were last known to match the copies. */
  readonly upToDateAtMs: number;
}

export interface RoundOptions {
  /** Skips the check for changes, because the caller has just made it. */
  readonly hasChanged: boolean;
  /** Is called if snapshots were taken, with the time for which containers were paused. */
  onSnapshot(pausedMs: number): void;
}

/** What can change on the holder while a round runs. */
export interface GroupConditions {
  /** Whether a restore or rollback of the volumes is in progress. */
  isBlockedByRestore(): boolean;
  /** Whether the standby must keep its copy marked as interrupted. */
  isInterrupted(): boolean;
}

interface VolumeState {
  readonly volume: string;
  /** A counter that increases whenever the holder changes. */
  readonly epoch: number;
  /** The volume's replication snapshots on this node, oldest first. */
  localCopies: readonly Copy[];
  /** The snapshots that the volume's data descends from. */
  lineage: Lineage;
  /** The newest copy that both nodes have. It is the base for the next incremental transfer. */
  parent?: Copy | undefined;
  /** The copy that the standby must keep until the next round is complete. */
  copyToRetain?: string | undefined;
  /** The time of the last snapshot that this process added to the lineage. */
  lastLineageSnapshotMs?: number;
  /** The number of consecutive incremental transfers that the standby has rejected. After two, a full copy is sent. */
  rejectedIncrementalSends: number;
}

export class RoundCopier {
  /** The last round that the standby has stored completely. */
  confirmedRound: ConfirmedRound | undefined;
  readonly #context: NodeContext;
  readonly #standby: string;
  readonly #volumeStates: readonly VolumeState[];
  readonly #conditions: GroupConditions;
  #isStandbyStateKnown = false;

  constructor(
    context: NodeContext,
    volumes: readonly { volume: string; epoch: number }[],
    standby: string,
    conditions: GroupConditions,
  ) {
    this.#context = context;
    this.#conditions = conditions;
    this.#standby = standby;
    this.#volumeStates = volumes.map((each) => ({
      ...each,
      localCopies: [],
      lineage: { spans: [] },
      rejectedIncrementalSends: 0,
    }));
  }

  /**
   * Snapshots all volumes of the group, and sends this round to the standby. Resolves once the standby has every write
   * that was made before this call. Call `prune` afterwards.
   */
  async run({ hasChanged, onSnapshot }: RoundOptions, signal: AbortSignal): Promise<ConfirmedRound> {
    const { clock } = this.#context;
    const states = this.#volumeStates;
    const wasStandbyStateKnown = this.#isStandbyStateKnown;
    this.#isStandbyStateKnown = false;
    for (const state of states) await this.#load(state);
    // Query the standby first. If the standby is down, the query throws before any snapshot is taken.
    if (!wasStandbyStateKnown || states.some(({ localCopies, parent }) => localCopies.at(-1)?.id !== parent?.id))
      await this.#compareWithStandby();

    const upToDateAtMs = clock.monotonicMs();
    let copies = hasChanged ? undefined : await this.#unchangedCopies();
    const isAlreadyOnStandby = copies?.every(({ id }, index) => id === states[index]?.parent?.id) === true;
    // Do not copy the group while a rollback or restore is in progress. Those operations replace the volumes one by
    // one, so the volumes may be inconsistent with each other.
    const checkNotBlocked = () => {
      if (states.length > 1 && !isAlreadyOnStandby && this.#conditions.isBlockedByRestore())
        throw new Error("a restore or a rollback is in progress");
    };
    checkNotBlocked();
    copies ??= await this.#snapshot(onSnapshot);
    checkNotBlocked();
    for (const [index, state] of states.entries()) await this.#send(state, copies[index], upToDateAtMs, signal);

    this.confirmedRound = { copies, upToDateAtMs };
    this.#isStandbyStateKnown = true;
    for (const [index, state] of states.entries())
      [state.parent, state.copyToRetain] = [copies[index], copies[index]?.name];
    return this.confirmedRound;
  }

  /** Deletes the snapshots that the last round has replaced. */
  async prune(): Promise<void> {
    for (const state of this.#volumeStates)
      if (state.localCopies.some(({ name }) => name !== state.copyToRetain))
        await this.#prune(state, [state.copyToRetain]);
  }

  async #load(state: VolumeState): Promise<void> {
    const { pool, nodeName } = this.#context;
    const { volume } = state;
    if (!(await pool.hasData(volume)))
      throw new LostDataError(
        `node ${nodeName} has lost the data; to use the copy, run "wherry volume promote ${volume}"`,
      );
    await ensureEpochMarker(this.#context, volume, state.epoch);
    state.localCopies = await copiesOf(pool, volume);
    state.lineage = await readLineage(pool, volume, state.localCopies);
  }

  async #compareWithStandby(): Promise<void> {
    const states = this.#volumeStates;
    const volumes = states.map(({ volume }) => volume);
    const statuses = await readGroupStatus(this.#context, this.#standby, volumes);
    // Ignore volumes that have no copy on the standby, because they have just joined the group.
    const completeRoundSnapshots = newestRound(statuses.filter(({ copies }) => copies.length > 0))?.snapshots ?? [];
    for (const [index, state] of states.entries()) {
      const standbyCopies: CopyStatus["copies"] = statuses[index]?.copies ?? [];
      const conflict = describeNewerCopy(state, this.#standby, standbyCopies);
      if (conflict !== undefined) throw new StandbyIsNewerError(conflict);
      state.parent = state.localCopies.findLast(({ id }) => standbyCopies.some((copy) => copy.id === id));
      state.copyToRetain = (
        standbyCopies.findLast(({ name }) => completeRoundSnapshots.includes(name)) ?? standbyCopies[0]
      )?.name;
    }
  }

  /** Returns the newest snapshots if they belong to one round and nothing has been written since. */
  async #unchangedCopies(): Promise<Copy[] | undefined> {
    const copies: Copy[] = [];
    for (const { volume, epoch, localCopies, lineage } of this.#volumeStates) {
      const copy = localCopies.at(-1);
      if (copy?.epoch !== epoch || !descendsFrom(lineage, copy)) return undefined;
      const roundId = roundIdOf(copy.name);
      if (this.#volumeStates.length > 1 && (roundId === undefined || roundId !== roundIdOf((copies[0] ?? copy).name)))
        return undefined;
      if (await this.#context.pool.hasChangedSince(volume, copy.name)) return undefined;
      copies.push(copy);
    }
    return copies;
  }

  async #snapshot(onSnapshot: RoundOptions["onSnapshot"]): Promise<Copy[]> {
    const { pool } = this.#context;
    const states = this.#volumeStates;
    const times = states.flatMap(({ localCopies, lineage }) => [
      localCopies.at(-1)?.takenAtMs ?? 0,
      lineage.spans.at(-1)?.toMs ?? 0,
    ]);
    const takenAtMs = this.#context.nextRoundTimeMs(Math.max(...times));
    // Write the lineage before taking the snapshots, so that no snapshot is ever missing from it.
    for (const state of states) {
      state.lineage = withSnapshot(state.lineage, { epoch: state.epoch, takenAtMs }, state.lastLineageSnapshotMs);
      await writeLineage(pool, state.volume, state.lineage);
      state.lastLineageSnapshotMs = takenAtMs;
    }
    const { snapshots, pausedMs } = await this.#context.takeGroupSnapshot(
      states.map(({ volume, epoch }) => ({ volume, name: copyName(epoch, takenAtMs, states.length > 1) })),
    );
    onSnapshot(pausedMs);
    for (const [index, state] of states.entries())
      if (state.localCopies.length > 1) await this.#prune(state, [snapshots[index]?.name, state.parent?.name]);
    return snapshots.map((snapshot, index) => ({ ...snapshot, epoch: states[index]?.epoch ?? 0, takenAtMs }));
  }

  async #send(state: VolumeState, copy: Copy | undefined, upToDateAtMs: number, signal: AbortSignal): Promise<void> {
    if (copy === undefined) return;
    const { nodeRpc, clock, nodeName } = this.#context;
    const { volume, epoch, parent, lineage } = state;
    const isIncremental = parent !== undefined && parent.id !== copy.id && state.rejectedIncrementalSends < 2;
    const request = {
      volume,
      epoch,
      holder: nodeName,
      snapshot: { name: copy.name, id: copy.id },
      parent: isIncremental ? parent.name : undefined,
      ageMs: clock.monotonicMs() - upToDateAtMs,
      lineage,
      // The standby must always have one complete round, so it retains the previous round until the new round has
      // arrived. Sending the last volume completes the new round, so nothing needs to be retained for that volume.
      retain: state === this.#volumeStates.at(-1) ? undefined : state.copyToRetain,
      isInterrupted: this.#conditions.isInterrupted() || undefined,
    };
    try {
      await nodeRpc.call(this.#standby, syncCopyOperation, request, { signal });
    } catch (error) {
      if (error instanceof StatusError && error.code === 422 && isIncremental) state.rejectedIncrementalSends++;
      throw error;
    }
    state.rejectedIncrementalSends = 0;
  }

  #prune({ volume, lineage }: VolumeState, namesToKeep: readonly (string | undefined)[]): Promise<void> {
    const pruneOptions = { namesToKeep, replacedAtMs: this.#context.clock.now() };
    return pruneCopies(this.#context, volume, { ...pruneOptions, descendsFrom: (copy) => descendsFrom(lineage, copy) });
  }
}
