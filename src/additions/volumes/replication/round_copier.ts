/**
 * Runs one round of replication on the holder, the node that serves a group of volumes. A round snapshots all of the
 * volumes at one instant, and has the standby node store each snapshot.
 */
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { readGroupStatus } from "./copy_status.ts";
import { descendsFrom, extended, type Lineage, readLineage, writeLineage } from "./lineage.ts";
import type { NodeContext } from "./node_context.ts";
import { newerCopy } from "./node_plan.ts";
import { type CopyStatus, syncCopy } from "./operations.ts";
import { pruneCopies } from "./prune.ts";
import { markData } from "./role_changes.ts";
import { newestRound } from "./rounds.ts";
import { type Copy, copiesOf, copyName, roundOf } from "./snapshot_names.ts";

/** Thrown if the standby has data that the holder lacks. */
export class OlderDataError extends Error {}

export interface ConfirmedRound {
  /** The round's snapshots, one for each volume. Both nodes have them. */
  readonly copies: readonly Copy[];
  /** The monotonic time at which the volumes were last known to match the copies. */
  readonly atMs: number;
}

interface VolumeState {
  readonly volume: string;
  readonly epoch: number;
  /** The volume's replication snapshots on this node, oldest first. */
  local: readonly Copy[];
  /** The snapshots that the volume's data descends from. */
  lineage: Lineage;
  /** The newest copy that both nodes have. */
  parent?: Copy | undefined;
  /** The copy that the standby must keep until the next round is complete. */
  retain?: string | undefined;
  /** The time of the last snapshot that this process added to the lineage. */
  extendedToMs?: number;
  rejectedIncrements: number;
}

export class RoundCopier {
  confirmed: ConfirmedRound | undefined;
  /** False if the standby runs an older Wherry release that keeps only the newest copy of each volume. */
  keepsRounds = false;
  readonly #context: NodeContext;
  readonly #standby: string;
  readonly #parts: readonly VolumeState[];
  #isStandbyKnown = false;

  constructor(context: NodeContext, volumes: readonly { volume: string; epoch: number }[], standby: string) {
    this.#context = context;
    this.#standby = standby;
    this.#parts = volumes.map((each) => ({ ...each, local: [], lineage: { spans: [] }, rejectedIncrements: 0 }));
  }

  /** Runs one round. Returns when the standby has every write that was made before this call. */
  async run(isHeld: () => boolean, signal: AbortSignal): Promise<ConfirmedRound> {
    const { clock } = this.#context;
    const parts = this.#parts;
    const wasKnown = this.#isStandbyKnown && (this.keepsRounds || parts.length === 1);
    this.#isStandbyKnown = false;
    for (const part of parts) await this.#load(part);
    // Query the standby before taking snapshots, so that nothing is written while the standby is down.
    if (!wasKnown || parts.some(({ local, parent }) => local.at(-1)?.id !== parent?.id)) await this.#compare();

    const atMs = clock.monotonicMs();
    let copies = await this.#unchangedCopies();
    const isConfirmed = copies?.every(({ id }, at) => id === parts[at]?.parent?.id) === true;
    // Do not copy the group while a rollback or restore is in progress (`isHeld`). Those operations replace the volumes
    // one by one, so the volumes may be inconsistent with each other.
    const checkNotHeld = () => {
      if (parts.length > 1 && !isConfirmed && isHeld()) throw new Error("a restore or a rollback is in progress");
    };
    checkNotHeld();
    copies ??= await this.#snapshot();
    checkNotHeld();
    for (const [at, part] of parts.entries()) await this.#send(part, copies[at], atMs, signal);

    this.confirmed = { copies, atMs };
    this.#isStandbyKnown = true;
    for (const [at, part] of parts.entries()) {
      [part.parent, part.retain] = [copies[at], copies[at]?.name];
      if (part.local.some(({ name }) => name !== part.retain)) await this.#prune(part, [part.retain]);
    }
    return this.confirmed;
  }

  async #load(part: VolumeState): Promise<void> {
    const { pool, nodeName } = this.#context;
    const { volume } = part;
    if (!(await pool.hasData(volume)))
      throw new Error(`node ${nodeName} has lost the data; to use the copy, run "wherry volume promote ${volume}"`);
    await markData(this.#context, volume, part.epoch);
    part.local = await copiesOf(pool, volume);
    part.lineage = await readLineage(pool, volume, part.local);
  }

  async #compare(): Promise<void> {
    const parts = this.#parts;
    const volumes = parts.map(({ volume }) => volume);
    const statuses = await readGroupStatus(this.#context, this.#standby, volumes);
    this.keepsRounds = statuses.every(({ lineage }) => lineage !== undefined);
    // Ignore volumes without a copy, which have just joined the group.
    const complete = newestRound(statuses.filter(({ copies }) => copies.length > 0))?.snapshots ?? [];
    for (const [at, part] of parts.entries()) {
      const standbyCopies: CopyStatus["copies"] = statuses[at]?.copies ?? [];
      const why = newerCopy(part, this.#standby, standbyCopies);
      if (why !== undefined) throw new OlderDataError(why);
      part.parent = part.local.findLast(({ id }) => standbyCopies.some((copy) => copy.id === id));
      part.retain = (standbyCopies.findLast(({ name }) => complete.includes(name)) ?? standbyCopies[0])?.name;
    }
  }

  /** Returns the newest snapshots if they belong to one round and nothing has been written since. */
  async #unchangedCopies(): Promise<Copy[] | undefined> {
    const copies: Copy[] = [];
    for (const { volume, epoch, local, lineage } of this.#parts) {
      const copy = local.at(-1);
      if (copy?.epoch !== epoch || !descendsFrom(lineage, copy)) return undefined;
      const round = roundOf(copy.name);
      if (this.#parts.length > 1 && (round === undefined || round !== roundOf((copies[0] ?? copy).name)))
        return undefined;
      if (await this.#context.pool.hasChangedSince(volume, copy.name)) return undefined;
      copies.push(copy);
    }
    return copies;
  }

  async #snapshot(): Promise<Copy[]> {
    const { pool } = this.#context;
    const parts = this.#parts;
    const times = parts.flatMap(({ local, lineage }) => [
      local.at(-1)?.takenAtMs ?? 0,
      lineage.spans.at(-1)?.toMs ?? 0,
    ]);
    const takenAtMs = this.#context.roundTime(Math.max(...times));
    // Write the lineage before taking the snapshots, so that no snapshot is ever missing from it.
    for (const part of parts) {
      part.lineage = extended(part.lineage, { epoch: part.epoch, takenAtMs }, part.extendedToMs);
      await writeLineage(pool, part.volume, part.lineage);
      part.extendedToMs = takenAtMs;
    }
    const snapshots = await this.#context.snapshotTogether(
      parts.map(({ volume, epoch }) => ({ volume, name: copyName(epoch, takenAtMs, parts.length > 1) })),
    );
    for (const [at, part] of parts.entries())
      if (part.local.length > 1) await this.#prune(part, [snapshots[at]?.name, part.parent?.name]);
    return snapshots.map((snapshot, at) => ({ ...snapshot, epoch: parts[at]?.epoch ?? 0, takenAtMs }));
  }

  async #send(part: VolumeState, copy: Copy | undefined, atMs: number, signal: AbortSignal): Promise<void> {
    if (copy === undefined) return;
    const { caller, clock, nodeName } = this.#context;
    const { volume, epoch, parent, lineage } = part;
    const isIncrement = parent !== undefined && parent.id !== copy.id && part.rejectedIncrements < 2;
    const request = {
      volume,
      epoch,
      holder: nodeName,
      snapshot: { name: copy.name, id: copy.id },
      parent: isIncrement ? parent.name : undefined,
      ageMs: clock.monotonicMs() - atMs,
      lineage,
      // The last volume completes the round, so the standby need not retain its earlier copy.
      retain: part === this.#parts.at(-1) ? undefined : part.retain,
    };
    try {
      await caller.call(this.#standby, syncCopy, request, { signal });
    } catch (error) {
      if (error instanceof StatusError && error.code === 422 && isIncrement) part.rejectedIncrements++;
      throw error;
    }
    part.rejectedIncrements = 0;
  }

  #prune({ volume, lineage }: VolumeState, except: readonly (string | undefined)[]): Promise<void> {
    const pruning = { except, replacedAtMs: this.#context.clock.now() };
    return pruneCopies(this.#context, volume, { ...pruning, descendsFrom: (copy) => descendsFrom(lineage, copy) });
  }
}
