/** The standby's side: stores the holder's snapshots, and knows how old they are. */
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ReplicaRecord } from "../../kinds/storage/replicated.ts";
import { PoolError, snapshotPrefixes } from "../pool/pool.ts";
import type { NodeContext } from "./node_context.ts";
import { type CopyStatus, copyStream, type SyncRequest } from "./operations.ts";
import { copiesOf, pruneCopies } from "./snapshot_names.ts";

export function isAddressedTo(nodeName: string, request: SyncRequest, record: ReplicaRecord | undefined): boolean {
  if (record === undefined || record.state === "Conflict") return false;
  return record.epoch === request.epoch && record.holder === request.holder && record.standby === nodeName;
}

export class Receiver {
  readonly #context: NodeContext;
  /** The monotonic time at which each volume was equal to a snapshot. In memory, so that an idle volume writes nothing. */
  readonly #confirmed = new Map<string, { readonly id: string; readonly atMs: number }>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** The caller has checked the record, and runs nothing else on this volume meanwhile. */
  async sync(request: SyncRequest, signal: AbortSignal): Promise<void> {
    const { pool, clock, nodeName } = this.#context;
    const { volume, epoch, snapshot } = request;
    const atMs = clock.monotonicMs() - request.ageMs;
    const reject = (why: string) => new StatusError(409, "Conflict", `node ${nodeName} ${why}`);
    const marker = (await pool.isInitialized()) ? await pool.readEpoch(volume) : undefined;
    if (marker !== undefined && marker > epoch) throw reject(`has seen epoch ${marker}, which is later than ${epoch}`);
    if (await pool.hasData(volume)) throw reject("has not yet set aside its own data from an earlier epoch");
    const copies = await copiesOf(pool, volume);
    if (marker !== undefined && marker < epoch && copies.length > 0) throw reject(`has not yet entered epoch ${epoch}`);
    const isNew = !copies.some(({ id }) => id === snapshot.id);
    if (isNew) await this.#download(request, signal);
    if (marker !== epoch) await pool.writeEpoch(volume, epoch);
    this.#confirmed.set(volume, { id: snapshot.id, atMs });
    if (isNew || copies.length > 1) await pruneCopies(pool, volume, [snapshot.name]);
  }

  async #download({ volume, holder, snapshot, parent }: SyncRequest, signal: AbortSignal): Promise<void> {
    const { pool, caller } = this.#context;
    try {
      const stream = await caller.download(holder, copyStream, { volume, snapshot: snapshot.name, parent }, signal);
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
    if (!(await pool.isInitialized()))
      return { unsupported: await pool.unsupportedReason(), hasData: false, inTrash, copies: [], kept: [] };
    const copies = await copiesOf(pool, volume);
    const newest = copies.at(-1);
    const confirmed = this.#confirmed.get(volume);
    const ageMs =
      newest !== undefined && confirmed?.id === newest.id
        ? clock.monotonicMs() - confirmed.atMs
        : newest && Math.max(0, clock.now() - newest.takenAtMs);
    return {
      epoch: await pool.readEpoch(volume),
      hasData: await pool.hasData(volume),
      inTrash,
      copies: copies.map(({ name, id }) => ({ name, id })),
      ageMs,
      kept: (await pool.snapshots(volume))
        .filter(({ name }) => name.startsWith(snapshotPrefixes.kept))
        .map(({ name, createdAtMs }) => ({ name, createdAtMs, path: pool.snapshotPath(volume, name) })),
    };
  }
}
