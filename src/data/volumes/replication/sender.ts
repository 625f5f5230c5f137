/**
 * Copies a group of replicated volumes from the holder (the node that serves them) to the standby node. A "round" is a
 * set of snapshots, one for each volume, that were taken at the same instant.
 *
 * The sender also updates the state in each volume's "record", an annotation of the PersistentVolume. The state is
 * Protected while the last round is younger than the StorageClass's `maxLoss`, and Behind otherwise. During a
 * switchover (a planned move), the sender hands the group over to the standby. A sender exists until the holder or the
 * standby changes.
 */
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { formatTime } from "../../../kinds/meta/timestamp.ts";
import {
  copyIntervalMs,
  copyStallTimeoutMs,
  type ReplicaRecord,
  replicationParameters,
} from "../../../kinds/storage/replicated.ts";
import { dataAgeMsOf } from "../output_gate/data_age.ts";
import type { Gate } from "../output_gate/gate.ts";
import { RoundPace } from "../output_gate/round_pace.ts";
import { changeRecord } from "./change_record.ts";
import type { GroupMember } from "./groups.ts";
import type { NodeContext } from "./node_context.ts";
import { withConflict } from "./node_plan.ts";
import { promotionRecords, type VolumeRecord } from "./promotion.ts";
import {
  type ConfirmedRound,
  type GroupConditions,
  LostDataError,
  RoundCopier,
  StandbyIsNewerError,
} from "./round_copier.ts";
import { copiesOf } from "./snapshot_names.ts";

/**
 * The state is set to Behind this long before the copy's age reaches `maxLoss`, to leave time for writing the record.
 * If the write is late, the node stops renewing its lease on the volume, and the pods are frozen.
 */
const commitMarginMs = 5000;
/** The poll interval while a switchover waits for the pods to stop. */
const stopPollMs = 100;
const quickRetryMs = 1000;
const longestRetryMs = 160_000;
/** While a volume stays Behind, its reason is rewritten at most this often. */
const reasonRewriteIntervalMs = 60_000;
const tooSlowReason = "the copy takes too long";

export const isProtected = ({ state }: ReplicaRecord) => state === "Protected" || state === "Switching";
const anyProtected = (members: readonly GroupMember[]) => members.some(({ record }) => isProtected(record));
const rolesKeyOf = (members: readonly GroupMember[]) =>
  members.map(({ name, record }) => `${name} ${record.epoch} ${record.standby}`).join();

export class Sender {
  readonly #context: NodeContext;
  /** The group's volumes at the time the sender was created. */
  readonly #members: readonly GroupMember[];
  readonly #standby: string;
  readonly #copier: RoundCopier;
  readonly #pace = new RoundPace();
  readonly #maxLossMs: number;
  readonly #startedAtMs: number;
  /** The last round that the standby has acknowledged, unless it lacks the files of a nested subvolume. */
  #completeRound: ConfirmedRound | undefined;
  /** When the last obstacle to a failover ended, or Infinity while there is one. */
  #unblockedAtMs = -Infinity;
  #nextRoundAtMs = 0;
  #failedRounds = 0;
  /** How many of the `#failedRounds` failed because the standby rejected the data or had no space. */
  #failedTransfers = 0;
  #isStandbyFull = false;
  #hasLostData = false;
  #lastError = tooSlowReason;
  #reasonWrittenAtMs = Number.NEGATIVE_INFINITY;
  /** True once this sender has written the state Behind, even if the cached records do not show it yet. */
  #isBehindCommitted = false;

  /** `members` must be sorted by name. */
  constructor(context: NodeContext, members: readonly GroupMember[], standby: string, conditions: GroupConditions) {
    this.#context = context;
    this.#members = members;
    this.#standby = standby;
    const volumes = members.map(({ name, record }) => ({ volume: name, epoch: record.epoch }));
    this.#copier = new RoundCopier(context, volumes, standby, conditions);
    this.#maxLossMs = Math.min(...members.map(({ volume }) => replicationParameters(volume).maxLossMs));
    this.#startedAtMs = context.clock.monotonicMs();
  }

  hasSameRoles(members: readonly GroupMember[]): boolean {
    return rolesKeyOf(members) === rolesKeyOf(this.#members);
  }

  /**
   * Whether this process has delivered a round that is younger than `maxLoss`, and than the last obstacle to a
   * failover. The obstacle may have been the standby's shutdown, which marks its copy as interrupted.
   */
  get hasFreshCopy(): boolean {
    const { copiedUntilMs } = this;
    return copiedUntilMs !== undefined && copiedUntilMs >= this.#unblockedAtMs && this.#msUntilBehind() > 0;
  }

  /** The monotonic time up to which the standby has acknowledged every write. */
  get copiedUntilMs(): number | undefined {
    return this.#copier.confirmedRound?.upToDateAtMs;
  }

  /** Whether the volumes still equal a round that the standby has acknowledged. It does not call the standby. */
  async isCopyComplete(): Promise<boolean> {
    const copies = this.#completeRound?.copies;
    if (copies === undefined) return false;
    for (const [index, { name }] of this.#members.entries())
      if (await this.#context.pool.hasChangedSince(name, copies[index]?.name ?? "").catch(() => true)) return false;
    return true;
  }

  /** Makes the next call to `step` send a round immediately. */
  startRoundSoon(): void {
    this.#nextRoundAtMs = 0;
  }

  /** Sends a round or updates the records if either is due. Returns the delay until the next call. */
  async step(members: readonly GroupMember[], gate: Gate | undefined, signal: AbortSignal): Promise<number> {
    const { clock } = this.#context;
    if (members.some(({ record }) => record.failoverBlocked !== undefined)) this.#unblockedAtMs = Infinity;
    else if (this.#unblockedAtMs === Infinity) {
      this.#unblockedAtMs = clock.monotonicMs();
      this.startRoundSoon();
    }
    const isSwitching = members.every(({ record }) => record.state === "Switching");
    const isFinalRound = isSwitching && (await this.#areAllVolumesUnused());
    if (isFinalRound || clock.monotonicMs() >= this.#nextRoundAtMs)
      await this.#attemptRound(members, gate, { isFinalRound, hasChanged: false }, signal);
    else if (gate?.needsRound && clock.monotonicMs() >= this.#pace.nextAtMs) {
      const endCheck = gate.beginRound();
      if (await this.isCopyComplete()) endCheck("unchanged");
      else {
        const hasChanged = this.#completeRound !== undefined && this.#failedRounds === 0;
        await this.#attemptRound(members, gate, { isFinalRound, hasChanged }, signal);
      }
    }
    const isMarkedProtected = anyProtected(members) && !signal.aborted;
    const hasCopyTime = members.every(({ record }) => record.copiedAt !== undefined);
    if (isMarkedProtected && this.#msUntilBehind() <= 0) await this.#markBehind(this.#lastError);
    else if (isMarkedProtected && !hasCopyTime && this.#msUntilStalled() <= 0) await this.#markStalled();
    if (isSwitching) return stopPollMs;
    const deadlines = isMarkedProtected ? [this.#msUntilBehind(), this.#msUntilStalled()].filter((ms) => ms > 0) : [];
    const nextRoundAtMs = Math.min(this.#nextRoundAtMs, gate?.needsRound ? this.#pace.nextAtMs : Infinity);
    return Math.max(1, Math.min(nextRoundAtMs - clock.monotonicMs(), ...deadlines));
  }

  /**
   * Returns the time until the volumes must be marked Behind. A new sender does not know the age of the standby's copy,
   * so it allows only one copy interval for its first round.
   */
  #msUntilBehind(): number {
    const { confirmedRound } = this.#copier;
    const deadlineMs =
      confirmedRound === undefined
        ? this.#startedAtMs + copyIntervalMs
        : confirmedRound.upToDateAtMs + this.#maxLossMs - commitMarginMs;
    return deadlineMs - this.#context.clock.monotonicMs();
  }

  /** Returns the time until copying counts as stalled. Unlike Behind, a stall only shows up in status reports. */
  #msUntilStalled(): number {
    return (
      (this.#copier.confirmedRound?.upToDateAtMs ?? this.#startedAtMs) +
      copyStallTimeoutMs -
      this.#context.clock.monotonicMs()
    );
  }

  #lastCopyTimestamp(): string | undefined {
    const { clock } = this.#context;
    const { confirmedRound } = this.#copier;
    return confirmedRound && formatTime(clock.now() - (clock.monotonicMs() - confirmedRound.upToDateAtMs));
  }

  async #areAllVolumesUnused(): Promise<boolean> {
    // Without Docker, the kubelet cannot finish stopping a pod, even if its containers have exited.
    for (const { name } of this.#members)
      if ((await this.#context.isInUse(name)) && (await this.#context.isMountedWithoutDocker(name)) !== false)
        return false;
    return true;
  }

  async #attemptRound(
    members: readonly GroupMember[],
    gate: Gate | undefined,
    { isFinalRound, hasChanged }: { isFinalRound: boolean; hasChanged: boolean },
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#context;
    const beganAtMs = clock.monotonicMs();
    this.#nextRoundAtMs = beganAtMs + copyIntervalMs;
    const scheduleStatusWrite = (delayMs: number, write: () => Promise<void>) =>
      clock.schedule(Math.max(delayMs, quickRetryMs), () => {
        // Errors are safe to ignore. If the state Behind cannot be written, the node stops renewing its lease.
        if (anyProtected(members)) write().catch(() => undefined);
      });
    const statusTimers = [
      scheduleStatusWrite(this.#msUntilBehind(), () => this.#markBehind(tooSlowReason)),
      scheduleStatusWrite(this.#msUntilStalled(), () => this.#markStalled()),
    ];
    let round: ConfirmedRound;
    let nestedSubvolumeProblem: string | undefined;
    const endRound = gate?.beginRound();
    try {
      const onSnapshot = (pausedMs: number) => this.#pace.noteRound(beganAtMs, pausedMs);
      round = await this.#copier.run({ hasChanged, onSnapshot }, signal);
      nestedSubvolumeProblem = await this.#nestedSubvolumeProblem();
      this.#completeRound = nestedSubvolumeProblem === undefined ? round : undefined;
      if (nestedSubvolumeProblem !== undefined) this.#pace.nextAtMs = clock.monotonicMs() + quickRetryMs;
      endRound?.(nestedSubvolumeProblem === undefined ? "delivered" : "failed");
      await this.#copier.prune();
    } catch (error) {
      this.#pace.nextAtMs = clock.monotonicMs() + quickRetryMs;
      endRound?.("failed");
      if (!signal.aborted) await this.#handleFailure(error, members, isFinalRound);
      return;
    } finally {
      for (const timer of statusTimers) timer.cancel();
    }
    [this.#failedRounds, this.#failedTransfers, this.#isStandbyFull, this.#lastError] = [0, 0, false, tooSlowReason];
    this.#hasLostData = false;
    if (nestedSubvolumeProblem !== undefined) return this.#markBehind(nestedSubvolumeProblem, members);
    if (this.#msUntilBehind() <= 0) return;
    await (isFinalRound ? this.#handOver(round) : this.#markProtected(members, round));
  }

  async #nestedSubvolumeProblem(): Promise<string | undefined> {
    for (const { name } of this.#members) {
      const [path] = await this.#context.pool.nestedSubvolumes(name);
      const volumeText = this.#members.length === 1 ? "the volume" : `volume ${name}`;
      if (path !== undefined)
        return `${JSON.stringify(path)} in ${volumeText} is a btrfs subvolume, whose files are not copied; replace it with a directory`;
    }
    return undefined;
  }

  async #handleFailure(error: unknown, members: readonly GroupMember[], isFinalRound: boolean): Promise<void> {
    const { clock, log } = this.#context;
    const volume = members.map(({ name }) => name).join(", ");
    this.#lastError = `cannot copy to node ${this.#standby}: ${describeError(error)}`;
    if (this.#failedRounds++ === 0) log.warn("cannot copy a volume", { volume, error: this.#lastError });
    if (error instanceof StandbyIsNewerError) {
      await this.#updateRecords((record) => withConflict(record, error.message));
      return;
    }
    const code = error instanceof StatusError ? error.code : undefined;
    if (code === 422 || code === 507) this.#failedTransfers++;
    this.#isStandbyFull = code === 507;
    this.#hasLostData = error instanceof LostDataError;
    // Retry the first failures quickly, because a new standby often has not yet learned of its role. Back off after
    // failed transfers, which are expensive.
    const retriesQuickly = this.#failedRounds < 4 && !this.#isStandbyFull;
    const doublings = Math.max(0, this.#failedTransfers - (this.#isStandbyFull ? 1 : 4));
    const retryMs = retriesQuickly ? quickRetryMs : copyIntervalMs * 2 ** doublings;
    this.#nextRoundAtMs = clock.monotonicMs() + Math.min(retryMs, longestRetryMs);
    if (isFinalRound || (!anyProtected(members) && !retriesQuickly)) await this.#markBehind(this.#lastError, members);
  }

  async #markProtected(members: readonly GroupMember[], { copies }: ConfirmedRound): Promise<void> {
    const nowMs = this.#context.clock.now();
    const copyStatusFieldsOf = ({ group }: ReplicaRecord, { volume }: GroupMember, index: number) => {
      const copy = copies[index];
      // An idle volume gets no new snapshots, so the standby's copy grows old although it has all the data. Shortly
      // before the copy's age reaches `maxLoss`, store the copy's name in `idleCopy`. This tells the leader that a
      // failover to the copy loses nothing.
      const isIdle = copy !== undefined && nowMs - copy.takenAtMs > this.#maxLossMs - commitMarginMs;
      return {
        copiedAt: this.#msUntilStalled() > 0 ? undefined : this.#lastCopyTimestamp(),
        copiedTogether: group?.length === members.length || undefined,
        idleCopy: isIdle && replicationParameters(volume).failoverAfterMs !== undefined ? copy.name : undefined,
      };
    };
    const areRecordsUpToDate = members.every(({ record, ...member }, index) => {
      const { copiedAt, copiedTogether, idleCopy } = copyStatusFieldsOf(record, { ...member, record }, index);
      const isSame = record.copiedAt === copiedAt && record.copiedTogether === copiedTogether;
      return isProtected(record) && isSame && record.idleCopy === idleCopy;
    });
    if ((areRecordsUpToDate && !this.#isBehindCommitted) || members.some(({ record }) => record.state === "Fencing"))
      return;
    this.#isBehindCommitted = false;
    await this.#updateRecords((record, member, index) => ({
      ...record,
      ...copyStatusFieldsOf(record, member, index),
      state: record.state === "Switching" ? record.state : "Protected",
      reason: undefined,
      noSpaceOn: undefined,
      dataLostInEpoch: undefined,
    }));
  }

  /** Makes the standby the holder and this node the standby, unless anything was written after the last round. */
  async #handOver({ copies }: ConfirmedRound): Promise<void> {
    const { pool, client, clock, log } = this.#context;
    // Read the latest records by making a no-op update, and then check that the volumes are unused and unchanged. No
    // pod can start while the records are in Switching, so the checks stay valid as long as that state lasts. The first
    // volume's record always leaves Switching first, so the handover below only requires that this record has not
    // changed.
    const records = await this.#updateRecords((record) => record);
    if (!records?.every(({ record }) => record.state === "Switching") || !(await this.#areAllVolumesUnused())) return;
    const snapshots = copies.map(({ name }) => name);
    for (const [index, { name }] of records.entries())
      if (await pool.hasChangedSince(name, snapshots[index] ?? "")) return;
    const [firstChange, ...remainingChanges] = promotionRecords(records, this.#standby, {
      kind: "switchover",
      nowMs: clock.now(),
      snapshots,
      dataAgeMs: dataAgeMsOf(
        records.map(({ record }) => record),
        this.#context.uptime(),
      ),
    });
    if (firstChange === undefined) return;
    const write = ({ name, record }: VolumeRecord, shouldWrite: (current: ReplicaRecord) => boolean) =>
      changeRecord(client, name, clock.now(), (current) => (shouldWrite(current) ? record : undefined));
    if ((await write(firstChange, ({ sequence }) => sequence === records[0]?.record.sequence)) === undefined) return;
    log.info("handed a volume over", { volume: records.map(({ name }) => name).join(", "), holder: this.#standby });
    // Write the other volumes' records. If this node fails first, the leader writes them.
    for (const change of remainingChanges) await write(change, ({ epoch }) => epoch < firstChange.record.epoch);
  }

  /** Stores the time of the last successful copy in `copiedAt`, for status reports. The volumes stay Protected. */
  async #markStalled(): Promise<void> {
    const copiedAt = this.#lastCopyTimestamp();
    if (copiedAt === undefined) return;
    await this.#updateRecords((record) =>
      isProtected(record) && record.copiedAt === undefined ? { ...record, copiedAt, reason: this.#lastError } : record,
    );
  }

  async #markBehind(reason: string, cachedMembers?: readonly GroupMember[]): Promise<void> {
    const { clock, pool } = this.#context;
    const isReasonRecent = clock.monotonicMs() - this.#reasonWrittenAtMs < reasonRewriteIntervalMs;
    const isNewlyFull = ({ noSpaceOn = [] }: ReplicaRecord) =>
      this.#isStandbyFull && !noSpaceOn.includes(this.#standby);
    const isMarkedBehind = ({ record }: GroupMember) =>
      record.state === "Behind" &&
      !record.requested &&
      !isNewlyFull(record) &&
      (record.dataLostInEpoch === record.epoch) === this.#hasLostData &&
      (record.reason === reason || isReasonRecent);
    if (cachedMembers?.every(isMarkedBehind)) return;
    // The oldest local snapshot is the fallback for `copiedAt`. The standby's copy is at least as new as that snapshot,
    // because this node keeps each snapshot until the standby has confirmed a newer one.
    const [oldest] = await copiesOf(pool, this.#members[0]?.name ?? "").catch(() => []);
    const stored = await this.#updateRecords((record) => ({
      ...record,
      state: "Behind",
      reason,
      dataLostInEpoch: this.#hasLostData ? record.epoch : undefined,
      requested: undefined,
      copiedAt:
        record.copiedAt ??
        this.#lastCopyTimestamp() ??
        (oldest && isProtected(record) ? formatTime(oldest.takenAtMs) : undefined),
      noSpaceOn: isNewlyFull(record) ? [...(record.noSpaceOn ?? []), this.#standby] : record.noSpaceOn,
    }));
    this.#reasonWrittenAtMs = clock.monotonicMs();
    this.#isBehindCommitted = stored !== undefined;
  }

  /**
   * Applies `change` to each volume's record in order. Stops and returns undefined if a volume's holder or standby has
   * changed, or if the volume is in conflict or about to fail over.
   */
  async #updateRecords(change: (record: ReplicaRecord, member: GroupMember, index: number) => ReplicaRecord) {
    const { client, clock, nodeName } = this.#context;
    const stored: VolumeRecord[] = [];
    for (const [index, member] of this.#members.entries()) {
      const record = await changeRecord(client, member.name, clock.now(), (current) => {
        const hasSameRoles =
          current.holder === nodeName && current.epoch === member.record.epoch && current.standby === this.#standby;
        const isChangeable =
          current.state !== "Fencing" && current.state !== "Conflict" && current.requested?.action !== "promote";
        return hasSameRoles && isChangeable ? change(current, member, index) : undefined;
      });
      if (record === undefined) return undefined;
      stored.push({ name: member.name, record });
    }
    return stored;
  }
}
