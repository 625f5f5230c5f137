/**
 * Runs on a replicated volume's standby node. It receives snapshots from the holder (the node that serves the volume),
 * and tracks the age of each snapshot.
 *
 * A "copy" is a snapshot that was taken for replication. The "epoch" is a counter that increases whenever the holder
 * changes.
 */
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import { PoolError, snapshotPrefixes } from "../pool/pool.ts";
import { descendsFrom, readLineage, writeLineage } from "./lineage.ts";
import type { NodeContext } from "./node_context.ts";
import { type CopyStatus, type SyncRequest, snapshotDownload } from "./operations.ts";
import { pruneCopies } from "./prune.ts";
import { copiesOf, dataTimeMsOf } from "./snapshot_names.ts";

export function isAddressedTo(nodeName: string, request: SyncRequest, record: ReplicaRecord | undefined): boolean {
  if (record === undefined || record.state === "Conflict") return false;
  return record.epoch === request.epoch && record.holder === request.holder && record.standby === nodeName;
}

export class Receiver {
  readonly #context: NodeContext;
  /**
   * The last monotonic time at which each copy was known to match the live volume, by volume name and copy ID. It is
   * kept in memory, so that an idle volume causes no disk writes.
   */
  readonly #confirmedAtMs = new Map<string, ReadonlyMap<string, number>>();
  /** Orders the writes of each volume's mark, so that the last decision stays. */
  readonly #markLocks = new KeyedMutex();
  #isStopping = false;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Marks all copies as interrupted, and those that still arrive, because their holders may write on. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all((await this.#context.pool.volumes()).map((volume) => this.interrupt(volume)));
  }

  async interrupt(volume: string): Promise<void> {
    const { pool } = this.#context;
    if (!(await pool.hasData(volume)) && (await copiesOf(pool, volume)).length > 0)
      await this.#mark(volume, () => true);
  }

  #mark(volume: string, isInterrupted: (isMarked: boolean) => boolean): Promise<void> {
    const { pool } = this.#context;
    return this.#markLocks.run(volume, async () => {
      const stored = await pool.readNote(volume, "interrupted");
      const text = isInterrupted(stored !== "") ? "yes\n" : "";
      if (text !== stored) await pool.writeNote(volume, "interrupted", text);
    });
  }

  /**
   * Receives the requested snapshot. Returns the work that the holder need not wait for, which deletes older copies.
   * The caller must have checked the request with `isAddressedTo`, and must run nothing else on this volume until both
   * have finished. During a failover no copy is deleted, because the leader may be choosing which copy to promote.
   */
  async sync(request: SyncRequest, isFailingOver: boolean, signal: AbortSignal): Promise<() => Promise<void>> {
    const { pool, clock, nodeName } = this.#context;
    const { volume, epoch, snapshot } = request;
    const confirmedAtMs = clock.monotonicMs() - request.ageMs;
    const conflictError = (why: string) => new StatusError(409, "Conflict", `node ${nodeName} ${why}`);
    const localEpoch = (await pool.isInitialized()) ? await pool.readEpoch(volume) : undefined;
    if (localEpoch !== undefined && localEpoch > epoch)
      throw conflictError(`has seen epoch ${localEpoch}, which is later than ${epoch}`);
    if (await pool.hasData(volume)) throw conflictError("has not yet set aside its own data from an earlier epoch");
    const copies = await copiesOf(pool, volume);
    if (localEpoch !== undefined && localEpoch < epoch && copies.length > 0)
      throw conflictError(`has not yet entered epoch ${epoch}`);
    const alreadyHadSnapshot = copies.some(({ id, isDamaged }) => id === snapshot.id && !isDamaged);
    if (!alreadyHadSnapshot) await this.#download(request, signal);
    if (localEpoch !== epoch) await pool.writeEpoch(volume, epoch);
    // The holder aborts its round before it asks for the mark, which that round must not remove.
    await this.#mark(volume, (isMarked) => this.#isStopping || !!request.isInterrupted || (isMarked && signal.aborted));
    const earlierConfirmations = [...(this.#confirmedAtMs.get(volume) ?? [])].filter(([id]) =>
      copies.some((copy) => copy.id === id),
    );
    this.#confirmedAtMs.set(volume, new Map([...earlierConfirmations, [snapshot.id, confirmedAtMs]]));
    const hasOlderCopies = copies.some(({ name }) => name !== snapshot.name);
    return async () => {
      if (!alreadyHadSnapshot || hasOlderCopies) await writeLineage(pool, volume, request.lineage);
      if (isFailingOver || !hasOlderCopies) return;
      await pruneCopies(this.#context, volume, {
        namesToKeep: [snapshot.name, request.retain],
        replacedAtMs: clock.now() - request.ageMs,
        descendsFrom: (copy) => descendsFrom(request.lineage, copy),
      });
    };
  }

  async #download({ volume, holder, snapshot, parent }: SyncRequest, signal: AbortSignal): Promise<void> {
    const { pool, nodeRpc } = this.#context;
    try {
      const stream = await nodeRpc.stream(
        holder,
        snapshotDownload,
        { volume, snapshot: snapshot.name, parent },
        signal,
      );
      await pool.receive(volume, snapshot.name, stream, signal);
    } catch (error) {
      if (!(error instanceof PoolError)) throw error;
      if (error.code === "NoSpace") throw new StatusError(507, "InsufficientStorage", error.message);
      throw new StatusError(422, "Invalid", error.message);
    }
  }

  async status(volume: string): Promise<CopyStatus> {
    const { pool, clock } = this.#context;
    const inTrash = await this.#context.isInTrash(volume);
    if (!(await pool.isInitialized())) {
      const unsupported = await pool.unsupportedReason();
      return { unsupported, hasData: false, inTrash, copies: [], kept: [], lineage: { spans: [] } };
    }
    const allCopies = await copiesOf(pool, volume);
    const copies = allCopies
      .filter(({ isDamaged }) => !isDamaged)
      .map(({ name, id, takenAtMs }) => {
        const confirmedAtMs = this.#confirmedAtMs.get(volume)?.get(id);
        return {
          name,
          id,
          ageMs: Math.max(
            0,
            confirmedAtMs === undefined ? clock.now() - takenAtMs : clock.monotonicMs() - confirmedAtMs,
          ),
        };
      });
    const damage = (await pool.damage())?.volumes.find((each) => each.volume === volume);
    const damagedCopy = allCopies.findLast(({ isDamaged }) => isDamaged);
    return {
      damage: damage && {
        file: damage.file,
        path: damagedCopy === undefined ? pool.dataPath(volume) : pool.snapshotPath(volume, damagedCopy.name),
      },
      epoch: await pool.readEpoch(volume),
      hasData: await pool.hasData(volume),
      inTrash,
      copies,
      ageMs: copies.at(-1)?.ageMs,
      isInterrupted: (await pool.readNote(volume, "interrupted")) !== "" || undefined,
      lineage: await readLineage(pool, volume, allCopies),
      kept: (await pool.snapshots(volume))
        .filter(({ name }) => name.startsWith(snapshotPrefixes.kept))
        .map((kept) => ({
          name: kept.name,
          createdAtMs: dataTimeMsOf(kept),
          path: pool.snapshotPath(volume, kept.name),
        })),
    };
  }
}
