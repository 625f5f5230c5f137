/** Defines and handles the node RPCs for `wherry volume snapshot` and `wherry volume rollback`. */

import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import type { Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../env/clock.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { replicaRecordOf, whyNotMountable } from "../../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../../kinds/storage/volume_hold.ts";
import { type GroupSnapshotDependencies, takeGroupSnapshot } from "../replication/group_snapshot.ts";
import { dataTimeMsOf } from "../replication/snapshot_names.ts";
import { capacityBytesOf } from "./claim_checks.ts";
import { PoolError, type Snapshot, snapshotPrefixes } from "./pool.ts";

/**
 * `userPrefix` marks the snapshots that a user took. `safetyPrefix` marks safety snapshots, which Wherry takes before
 * it overwrites a volume, for example in a rollback.
 */
const { user: userPrefix, kept: safetyPrefix } = snapshotPrefixes;

const VisibleSnapshot = z.object({
  name: z.string(),
  createdAtMs: z.number(),
  path: z.string(),
  /** The ID of the "snapshot set": the snapshots of several volumes that were taken at the same instant. */
  set: z.string().optional(),
  /**
   * True if this snapshot was taken only because the user requested a snapshot of another PVC, and a pod mounts both
   * volumes.
   */
  wasTakenAlong: z.boolean().optional(),
});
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

/**
 * Snapshots all the volumes at the same instant. If one snapshot fails, none is kept. Returns the first volume's
 * snapshot.
 */
export const createSnapshotSetOperation: Operation<{ volumeNames: string[]; name: string }, VisibleSnapshot> = {
  name: "snapshot-create-set",
  allowed: "admins",
  request: z.object({ volumeNames: z.array(z.string()).min(1), name: z.string() }),
  result: VisibleSnapshot,
};

export const deleteSnapshotOperation: Operation<SnapshotRequest, object> = {
  name: "snapshot-delete",
  allowed: "admins",
  request: SnapshotRequest,
  result: z.object({}),
};

const RollbackRequest = SnapshotRequest.extend({
  /** The name of the snapshot that preserves the replaced data. If the name is in use, a number is appended. */
  keepAs: z.string().startsWith(safetyPrefix),
});

/**
 * Replaces a volume's data with a snapshot. The caller must have put a hold (an annotation that blocks new pods) on the
 * volume and stopped its pods.
 */
export const rollbackOperation: Operation<z.infer<typeof RollbackRequest>, { keptAs: string }> = {
  name: "rollback",
  allowed: "admins",
  request: RollbackRequest,
  result: z.object({ keptAs: z.string() }),
};

/** Formats a time for use in a name, such as "20261226-161435", in UTC. */
export const timestampForName = (ms: number): string =>
  new Date(ms).toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-");

/** Returns the first of `base`, `base-2`, `base-3` and so on that is not in `taken`. */
export function unusedName(base: string, taken: readonly string[]): string {
  let name = base;
  for (let count = 2; taken.includes(name); count++) name = `${base}-${count}`;
  return name;
}

/**
 * Matches the ".set-TIME-INDEX" suffix of a snapshot that belongs to a set. The set ID is part of the name, so that it
 * is stored atomically with the snapshot.
 */
const setSuffix = /\.set-(\d{13})-(\d+)$/;
const conflictError = (message: string) => new StatusError(409, "Conflict", message);

export interface SnapshotHandlerOptions extends GroupSnapshotDependencies {
  readonly client: Client;
  readonly clock: Clock;
  readonly nodeName: string;
  readonly isInUse: (volumeName: string) => Promise<boolean>;
}

export function serveSnapshots(handlers: OperationHandlers, options: SnapshotHandlerOptions): void {
  const { client, clock, pool, nodeName } = options;
  const handle = <Request, Result>(operation: Operation<Request, Result>, run: (request: Request) => Promise<Result>) =>
    handlers.handle(operation, (request) =>
      run(request).catch((error: unknown) => {
        throw error instanceof PoolError ? conflictError(`on node ${nodeName}, ${error.message}`) : error;
      }),
    );
  /** Converts a stored snapshot to the form that users see, without the internal prefix and set suffix in its name. */
  const toVisible = (volumeName: string, { name, createdAtMs }: Snapshot): VisibleSnapshot => ({
    name: name.startsWith(userPrefix) ? name.slice(userPrefix.length).replace(setSuffix, "") : name,
    createdAtMs: dataTimeMsOf({ name, createdAtMs }),
    path: pool.snapshotPath(volumeName, name),
    set: setSuffix.exec(name)?.[1],
    // Index 0 in a set is the volume that the user specified.
    wasTakenAlong: Number(setSuffix.exec(name)?.[2]) > 0 || undefined,
  });
  const visibleSnapshotsOf = async (volumeName: string) =>
    (await pool.snapshots(volumeName)).filter(
      ({ name }) => name.startsWith(userPrefix) || name.startsWith(safetyPrefix),
    );
  const findNameInPool = async (volumeName: string, name: string) =>
    (await visibleSnapshotsOf(volumeName)).find((snapshot) => toVisible(volumeName, snapshot).name === name)?.name;
  const requireMountableHere = async (name: string) => {
    const volume = await client.get(persistentVolumeKind, { name });
    const problem = whyNotMountable(replicaRecordOf(volume), nodeName);
    if (problem !== undefined) throw conflictError(`cannot use volume ${name} on node ${nodeName}: ${problem}`);
    return volume;
  };

  const create = async (volumeNames: readonly string[], name: string): Promise<VisibleSnapshot> => {
    if (!/^[a-z0-9][a-z0-9.-]{0,62}$/.test(name) || name.startsWith(safetyPrefix) || setSuffix.test(name)) {
      const rule = `use up to 63 lower-case letters, digits, dots and dashes, and do not start with "${safetyPrefix}"`;
      throw new StatusError(400, "BadRequest", `${JSON.stringify(name)} is not a valid snapshot name: ${rule}`);
    }
    for (const volumeName of volumeNames) {
      const volume = await requireMountableHere(volumeName);
      const hold = volumeNames.length > 1 ? holdOf(volume) : undefined;
      if (hold !== undefined) throw conflictError(`the volumes may be from different times: ${describeHold(hold)}`);
      const claimPhrase = volumeNames.length > 1 ? ` of claim "${volume.spec.claimRef?.name}"` : "";
      if ((await findNameInPool(volumeName, name)) !== undefined)
        throw conflictError(`snapshot "${name}"${claimPhrase} already exists: choose another name, or delete it first`);
      const nested = await pool.nestedSubvolumes(volumeName);
      if (nested.length > 0)
        throw conflictError(
          `a snapshot${claimPhrase} would lack the files in the btrfs subvolumes ${nested.join(", ")}: replace them with ordinary directories`,
        );
    }
    const setId = String(Math.floor(clock.now())).padStart(13, "0");
    const suffix = (index: number) => (volumeNames.length > 1 ? `.set-${setId}-${index}` : "");
    const requests = volumeNames.map((volume, index) => ({ volume, name: `${userPrefix}${name}${suffix(index)}` }));
    const [first] = await takeGroupSnapshot(options, requests);
    if (first === undefined) throw conflictError("no volume was named");
    return toVisible(volumeNames[0] ?? "", first);
  };

  handle(listSnapshotsOperation, async ({ volumeName }) => ({
    snapshots: (await visibleSnapshotsOf(volumeName)).map((snapshot) => toVisible(volumeName, snapshot)),
  }));
  handle(createSnapshotOperation, ({ volumeName, name }) => create([volumeName], name));
  handle(createSnapshotSetOperation, ({ volumeNames, name }) => create(volumeNames, name));

  handle(deleteSnapshotOperation, async ({ volumeName, name }) => {
    const nameInPool = await findNameInPool(volumeName, name);
    if (nameInPool !== undefined) await pool.deleteSnapshot(volumeName, nameInPool);
    return {};
  });

  handle(rollbackOperation, async ({ volumeName, name, keepAs }) => {
    const volume = await requireMountableHere(volumeName);
    if (holdOf(volume)?.operation !== rollbackOperation.name || (await options.isInUse(volumeName)))
      throw conflictError(`cannot roll back volume ${volumeName}, because pods may be using it: run the command again`);
    const nameInPool = await findNameInPool(volumeName, name);
    if (nameInPool === undefined)
      throw conflictError(`node ${nodeName} has no snapshot "${name}" of volume ${volumeName}`);
    const keptAs = unusedName(
      keepAs,
      (await pool.snapshots(volumeName)).map((snapshot) => snapshot.name),
    );
    await pool.clone(volumeName, nameInPool, { keepAs: keptAs, limitBytes: capacityBytesOf(volume) });
    return { keptAs };
  });
}
