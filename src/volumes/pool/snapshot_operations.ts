/** The node's side of `wherry volume snapshot` and `wherry volume rollback`. */
import { z } from "zod";
import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { replicaRecordOf, whyNotMountable } from "../../kinds/storage/replicated.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import type { Operation, OperationHandlers } from "../operations/operation.ts";
import { limitOf } from "./claim_checks.ts";
import { type Pool, PoolError, type Snapshot, snapshotPrefixes } from "./pool.ts";

const { user, kept } = snapshotPrefixes;

const VisibleSnapshot = z.object({ name: z.string(), createdAtMs: z.number(), path: z.string() });
export type VisibleSnapshot = z.infer<typeof VisibleSnapshot>;
const SnapshotRequest = z.object({ volumeName: z.string(), name: z.string() });
type SnapshotRequest = z.infer<typeof SnapshotRequest>;

export const listSnapshotsOperation: Operation<{ volumeName: string }, { snapshots: VisibleSnapshot[] }> = {
  name: "snapshot-list",
  allowed: "admins",
  request: z.object({ volumeName: z.string() }),
  result: z.object({ snapshots: z.array(VisibleSnapshot) }),
};

export const createSnapshotOperation: Operation<SnapshotRequest, VisibleSnapshot> = {
  name: "snapshot-create",
  allowed: "admins",
  request: SnapshotRequest,
  result: VisibleSnapshot,
};

export const deleteSnapshotOperation: Operation<SnapshotRequest, object> = {
  name: "snapshot-delete",
  allowed: "admins",
  request: SnapshotRequest,
  result: z.object({}),
};

/** The caller holds the volume and has stopped its pods. */
export const rollbackOperation: Operation<SnapshotRequest, { keptAs: string }> = {
  name: "rollback",
  allowed: "admins",
  request: SnapshotRequest,
  result: z.object({ keptAs: z.string() }),
};

/** Such as "20261226-161435", in UTC. */
export const timeName = (ms: number): string =>
  new Date(ms).toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-");

/** Users see their own snapshots without the prefix, and kept ones with it. They cannot name any other snapshot. */
const storedName = (name: string) => (name.startsWith(kept) ? name : user + name);
const conflict = (message: string) => new StatusError(409, "Conflict", message);

export interface SnapshotHandlerOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly pool: Pool;
  readonly nodeName: string;
  readonly isInUse: (volumeName: string) => Promise<boolean>;
}

export function serveSnapshots(handlers: OperationHandlers, options: SnapshotHandlerOptions): void {
  const { client, clock, pool, nodeName } = options;
  const handle = <Request, Result>(operation: Operation<Request, Result>, run: (request: Request) => Promise<Result>) =>
    handlers.handle(operation, (request) =>
      run(request).catch((error: unknown) => {
        throw error instanceof PoolError ? conflict(`on node ${nodeName}, ${error.message}`) : error;
      }),
    );
  const visible = (volumeName: string, { name, createdAtMs }: Snapshot): VisibleSnapshot => ({
    name: name.startsWith(user) ? name.slice(user.length) : name,
    createdAtMs,
    path: pool.snapshotPath(volumeName, name),
  });
  const namesOf = async (volumeName: string) => (await pool.snapshots(volumeName)).map(({ name }) => name);
  const heldHere = async (name: string) => {
    const volume = await client.get(persistentVolumeKind, { name });
    const problem = whyNotMountable(replicaRecordOf(volume), nodeName);
    if (problem !== undefined) throw conflict(`cannot use volume ${name} on node ${nodeName}: ${problem}`);
    return volume;
  };

  handle(listSnapshotsOperation, async ({ volumeName }) => ({
    snapshots: (await pool.snapshots(volumeName))
      .filter(({ name }) => name.startsWith(user) || name.startsWith(kept))
      .map((snapshot) => visible(volumeName, snapshot)),
  }));

  handle(createSnapshotOperation, async ({ volumeName, name }) => {
    if (!/^[a-z0-9][a-z0-9.-]{0,62}$/.test(name) || name.startsWith(kept)) {
      const rule = `use up to 63 lower-case letters, digits, dots and dashes, and do not start with "${kept}"`;
      throw new StatusError(400, "BadRequest", `${JSON.stringify(name)} is not a valid snapshot name: ${rule}`);
    }
    await heldHere(volumeName);
    if ((await namesOf(volumeName)).includes(storedName(name)))
      throw conflict(`snapshot "${name}" already exists: choose another name, or delete it first`);
    const nested = await pool.nestedSubvolumes(volumeName);
    if (nested.length > 0)
      throw conflict(
        `a snapshot would lack the files in the btrfs subvolumes ${nested.join(", ")}: replace them with ordinary directories`,
      );
    return visible(volumeName, await pool.snapshot(volumeName, storedName(name)));
  });

  handle(deleteSnapshotOperation, async ({ volumeName, name }) => {
    await pool.deleteSnapshot(volumeName, storedName(name));
    return {};
  });

  handle(rollbackOperation, async ({ volumeName, name }) => {
    const volume = await heldHere(volumeName);
    if (holdOf(volume)?.operation !== rollbackOperation.name || (await options.isInUse(volumeName)))
      throw conflict(`cannot roll back volume ${volumeName}, because pods may be using it: run the command again`);
    const [taken, base] = [await namesOf(volumeName), `${kept}rollback-${timeName(clock.now())}`];
    let keptAs = base;
    for (let count = 2; taken.includes(keptAs); count++) keptAs = `${base}-${count}`;
    await pool.clone(volumeName, storedName(name), { keepAs: keptAs, limitBytes: limitOf(volume) });
    return { keptAs };
  });
}
