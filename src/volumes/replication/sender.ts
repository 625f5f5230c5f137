/** The holder's side of one epoch: copies the volume to the standby, and records whether it is protected. */
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { formatTime } from "../../kinds/meta/timestamp.ts";
import { copyIntervalMs, type ReplicaRecord } from "../../kinds/storage/replicated.ts";
import { changeRecord } from "./change_record.ts";
import { readCopyStatus } from "./copy_status.ts";
import type { NodeContext } from "./node_context.ts";
import { syncCopy } from "./operations.ts";
import { promoted } from "./plan.ts";
import { type Copy, copiesOf, copyName, pruneCopies } from "./snapshot_names.ts";

/** Behind is committed this long before `maxLoss` is reached, so that the lease need not lapse. */
const commitMarginMs = 5000;
/** While a switchover waits for the pods to stop. */
const stopPollMs = 100;
const quickRetryMs = 1000;
const longestRetryMs = 160_000;
/** The reason of a volume that stays Behind is rewritten at most this often. */
const reasonIntervalMs = 60_000;

const isProtected = ({ state }: ReplicaRecord) => state === "Protected" || state === "Switching";

export class Sender {
  readonly #context: NodeContext;
  readonly #volume: string;
  readonly epoch: number;
  readonly standby: string;
  readonly #maxLossMs: number;
  /** The snapshot that the standby last confirmed, and the monotonic time at which the volume was equal to it. */
  #confirmed: { readonly copy: Copy; readonly atMs: number } | undefined;
  readonly #startedAtMs: number;
  #dueAtMs = 0;
  #failures = 0;
  #failedTransfers = 0;
  #rejectedIncrements = 0;
  #lastError = "the copy takes too long";
  #reasonWrittenAtMs = Number.NEGATIVE_INFINITY;
  #isBehindCommitted = false;

  constructor(context: NodeContext, volume: string, epoch: number, standby: string, maxLossMs: number) {
    this.#context = context;
    this.#volume = volume;
    this.epoch = epoch;
    this.standby = standby;
    this.#maxLossMs = maxLossMs;
    this.#startedAtMs = context.clock.monotonicMs();
  }

  /** After a restart the age of the copy is unknown, so the first round gets only one interval. */
  #untilBehindMs(): number {
    const deadlineMs =
      this.#confirmed === undefined
        ? this.#startedAtMs + copyIntervalMs
        : this.#confirmed.atMs + this.#maxLossMs - commitMarginMs;
    return deadlineMs - this.#context.clock.monotonicMs();
  }

  /** True if the copy is older than `maxLoss` and the record may still promise otherwise. */
  isOverdue(record: ReplicaRecord): boolean {
    return isProtected(record) && !this.#isBehindCommitted && this.#untilBehindMs() + commitMarginMs <= 0;
  }

  /** Does whatever is due, and resolves to the delay until the next call. */
  async step(record: ReplicaRecord, signal: AbortSignal): Promise<number> {
    const { clock } = this.#context;
    const isSwitching = record.state === "Switching";
    const isFinal = isSwitching && !(await this.#context.isInUse(this.#volume));
    if (isFinal || clock.monotonicMs() >= this.#dueAtMs) await this.#attempt(record, isFinal, signal);
    const isLate = isProtected(record) && this.#untilBehindMs() <= 0;
    if (isLate && !signal.aborted) await this.#recordBehind(this.#lastError);
    if (isSwitching) return stopPollMs;
    const untilLateMs = isProtected(record) && !isLate ? this.#untilBehindMs() : Number.POSITIVE_INFINITY;
    return Math.max(1, Math.min(this.#dueAtMs - clock.monotonicMs(), untilLateMs));
  }

  async #attempt(record: ReplicaRecord, isFinal: boolean, signal: AbortSignal): Promise<void> {
    const { clock, pool, log } = this.#context;
    this.#dueAtMs = clock.monotonicMs() + copyIntervalMs;
    const watch = clock.schedule(Math.max(this.#untilBehindMs(), quickRetryMs), () => {
      // If this write fails, `isOverdue` lets the lease lapse.
      if (isProtected(record)) this.#recordBehind("the copy takes too long").catch(() => undefined);
    });
    let copy: Copy;
    let nested: string[];
    try {
      copy = await this.#round(signal);
      nested = await pool.nestedSubvolumes(this.#volume);
    } catch (error) {
      if (signal.aborted) return;
      this.#lastError = `cannot copy to node ${this.standby}: ${describeError(error)}`;
      if (this.#failures++ === 0) log.warn("cannot copy a volume", { volume: this.#volume, error: this.#lastError });
      // The first failures are often a standby that has not yet seen the record. Failed transfers are expensive.
      const isEarly = this.#failures < 4;
      const retryMs = isEarly ? quickRetryMs : copyIntervalMs * 2 ** Math.max(0, this.#failedTransfers - 4);
      this.#dueAtMs = clock.monotonicMs() + Math.min(retryMs, longestRetryMs);
      if (isFinal || (!isProtected(record) && !isEarly)) await this.#recordBehind(this.#lastError, record);
      return;
    } finally {
      watch.cancel();
    }
    this.#failures = 0;
    this.#lastError = "the copy takes too long";
    if (nested.length > 0) {
      const path = JSON.stringify(nested[0]);
      const reason = `${path} in the volume is a btrfs subvolume, whose files are not copied; replace it with a directory`;
      return this.#recordBehind(reason, record);
    }
    if (this.#untilBehindMs() <= 0) return;
    if (isFinal) return this.#handOver(copy);
    const isCurrent = isProtected(record) && record.copiedAt === undefined && !this.#isBehindCommitted;
    if (isCurrent || record.state === "Fencing") return;
    this.#isBehindCommitted = false;
    await this.#change((now) => ({
      ...now,
      state: now.state === "Switching" ? now.state : "Protected",
      reason: undefined,
      copiedAt: undefined,
    }));
  }

  /** Resolves to a snapshot that both nodes have, and that was equal to the volume when the round began. */
  async #round(signal: AbortSignal): Promise<Copy> {
    const { pool, caller, clock, nodeName } = this.#context;
    const [volume, { epoch, standby }] = [this.#volume, this];
    if (!(await pool.hasData(volume)))
      throw new Error(`node ${nodeName} has lost the data; to use the copy, run "wherry volume promote ${volume}"`);
    const local = await copiesOf(pool, volume);
    const newest = local.at(-1);
    let parent = this.#confirmed?.copy;
    if (parent === undefined || this.#failures > 0) {
      // This comes before the snapshot, so that nothing is written while the standby is down.
      const { copies } = await readCopyStatus(this.#context, standby, volume);
      parent = local.findLast(({ id }) => copies.some((theirs) => theirs.id === id));
    }
    const atMs = clock.monotonicMs();
    let copy = newest;
    if (copy?.epoch !== epoch || (await pool.hasChangedSince(volume, copy.name))) {
      const takenAtMs = Math.floor(Math.max(clock.now(), (newest?.takenAtMs ?? 0) + 1));
      const { name, id } = await pool.snapshot(volume, copyName(epoch, takenAtMs));
      copy = { name, id, epoch, takenAtMs };
      if (local.length > 1) await pruneCopies(pool, volume, [name, parent?.name]);
    }
    const isIncrement = parent !== undefined && parent.id !== copy.id && this.#rejectedIncrements < 2;
    const request = {
      volume,
      epoch,
      holder: nodeName,
      snapshot: { name: copy.name, id: copy.id },
      parent: isIncrement ? parent?.name : undefined,
      ageMs: clock.monotonicMs() - atMs,
    };
    try {
      await caller.call(standby, syncCopy, request, { signal });
    } catch (error) {
      const code = error instanceof StatusError ? error.code : undefined;
      if (code === 422 && isIncrement) this.#rejectedIncrements++;
      if (code === 422 || code === 507) this.#failedTransfers++;
      throw error;
    }
    this.#confirmed = { copy, atMs };
    this.#rejectedIncrements = 0;
    this.#failedTransfers = 0;
    if (local.some(({ name }) => name !== request.snapshot.name)) await pruneCopies(pool, volume, [copy.name]);
    return copy;
  }

  /** Swaps the roles, unless anything was written after the last snapshot. */
  async #handOver({ name: snapshot }: Copy): Promise<void> {
    const { pool, clock, log } = this.#context;
    const isUnused = async () => !(await this.#context.isInUse(this.#volume));
    // The checks count only if the record was Switching throughout, because no pod can start in that state.
    const before = await this.#change((record) => record);
    if (before?.state !== "Switching" || !(await isUnused())) return;
    if (await pool.hasChangedSince(this.#volume, snapshot)) return;
    const after = await this.#change((record) =>
      record.sequence === before.sequence
        ? promoted(record, this.standby, { kind: "switchover", nowMs: clock.now(), snapshot })
        : undefined,
    );
    if (after !== undefined) log.info("handed a volume over", { volume: this.#volume, holder: this.standby });
  }

  async #recordBehind(reason: string, known?: ReplicaRecord): Promise<void> {
    const { clock, pool } = this.#context;
    const isRecent = clock.monotonicMs() - this.#reasonWrittenAtMs < reasonIntervalMs;
    if (known?.state === "Behind" && known.requested === undefined && (known.reason === reason || isRecent)) return;
    // The oldest snapshot here is deleted only after the standby has confirmed a newer one.
    const copiedAtMs =
      this.#confirmed === undefined
        ? (await copiesOf(pool, this.#volume).catch(() => []))[0]?.takenAtMs
        : clock.now() - (clock.monotonicMs() - this.#confirmed.atMs);
    const stored = await this.#change((record) => {
      const isKnown = copiedAtMs !== undefined && (this.#confirmed !== undefined || isProtected(record));
      const copiedAt = record.copiedAt ?? (isKnown ? formatTime(copiedAtMs) : undefined);
      return { ...record, state: "Behind", reason, copiedAt, requested: undefined };
    });
    this.#reasonWrittenAtMs = clock.monotonicMs();
    this.#isBehindCommitted = stored !== undefined;
  }

  /** Changes the record only while this sender is responsible for it, and never during a promotion. */
  #change(change: (record: ReplicaRecord) => ReplicaRecord | undefined): Promise<ReplicaRecord | undefined> {
    const { client, clock, nodeName } = this.#context;
    return changeRecord(client, this.#volume, clock.now(), (record) => {
      const isOurs = record.holder === nodeName && record.epoch === this.epoch && record.standby === this.standby;
      const isOpen = record.state !== "Fencing" && record.state !== "Conflict";
      return isOurs && isOpen && record.requested?.action !== "promote" ? change(record) : undefined;
    });
  }
}
