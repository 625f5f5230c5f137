/**
 * The kubelet's volume plugin for replicated volumes. Containers mount the path of the volume's btrfs subvolume
 * directly.
 */
import type { Client } from "../../../client/client.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf, replicatedDriver, whyNotMountable } from "../../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { PodFiles } from "../../../node/host.ts";
import { isLocalVolumeInUse, markersDir } from "../../../node/volumes/local_storage.ts";
import { fsGroupOf } from "../../../node/volumes/pod_volumes.ts";
import type { StoragePlugin } from "../../../node/volumes/storage_plugin.ts";
import { VolumeError } from "../../../node/volumes/volume_error.ts";
import type { Pool } from "./pool.ts";

/**
 * A check that runs on the freshly read PersistentVolume before it is mounted. If the check throws, the pod waits and
 * its events show the error message.
 */
export type MountCheck = (volume: Observed<PersistentVolume>) => Promise<void>;

export interface PoolStorageOptions {
  readonly client: Client;
  readonly pool: Pool;
  readonly files: PodFiles;
  readonly nodeName: string;
  readonly podsDir: string;
  readonly beforeMount: readonly MountCheck[];
}

export function poolStoragePlugin(options: PoolStorageOptions): StoragePlugin {
  const { client, pool, files, nodeName, podsDir } = options;

  async function checkMountable(name: string): Promise<void> {
    // A read without a resourceVersion is linearizable, so it sees any move to another node that has already started.
    const volume = await client.get(persistentVolumeKind, { name });
    // The replica record is the volume's replication state. A hold blocks pods from using the volume during an
    // operation such as a restore. Both are stored in annotations.
    const replicaRecord = replicaRecordOf(volume);
    const hold = holdOf(volume);
    const problem = hold === undefined ? whyNotMountable(replicaRecord, nodeName) : describeHold(hold);
    if (problem !== undefined) throw new VolumeError(name, problem);
    if (!(await pool.hasData(name)))
      throw new VolumeError(
        name,
        `its data is missing from the pool of node ${nodeName}. Run "wherry volume promote" if a standby has a copy, or "wherry restore"`,
      );
    // The epoch increases whenever the volume changes nodes, so a higher epoch on disk means that the replica record is
    // outdated.
    const epoch = (await pool.readEpoch(name)) ?? 0;
    if (epoch > (replicaRecord?.epoch ?? 0))
      throw new VolumeError(
        name,
        `this node's pool has epoch ${epoch}, but the cluster's record has only ${replicaRecord?.epoch}, as after a restore of the store. Choose a copy with "wherry volume promote"`,
      );
    for (const check of options.beforeMount) await check(volume);
  }

  return {
    source: "csi",
    driver: replicatedDriver,
    async setUp({ name, pod, podDirectory, readOnly, persistent, signal }) {
      if (persistent === undefined) throw new VolumeError(name, `${replicatedDriver} needs a PersistentVolumeClaim`);
      const isAlreadyInUse = await isLocalVolumeInUse(files, podsDir, name);
      const hadMarker = (await files.list(markersDir(podDirectory))).includes(name);
      // Create the pod's in-use marker before reading the volume's replication state. A move to another node does the
      // reverse: it changes the state and then looks for markers. So either the move sees this pod, or this pod sees
      // the move. The local volume plugin removes the marker when the pod is torn down.
      signal.throwIfAborted();
      await files.makeDirectory(`${markersDir(podDirectory)}/${name}`, 0o700);
      try {
        await checkMountable(name);
      } catch (error) {
        if (!hadMarker) await files.removeTree(`${markersDir(podDirectory)}/${name}`);
        throw error;
      }
      const fsGroup = fsGroupOf(pod);
      // Default to OnRootMismatch, as local-path does, so that the permissions are changed only once. Some databases
      // fail to start if their files are made group-writable again.
      const { fsGroupChangePolicy = "OnRootMismatch" } = pod.spec.securityContext ?? {};
      if (fsGroup !== undefined && !readOnly && !isAlreadyInUse)
        await files.applyFsGroup(pool.dataPath(name), fsGroup, fsGroupChangePolicy === "OnRootMismatch");
      return pool.dataPath(name);
    },
    async stats(path) {
      const name = path.startsWith(`${pool.root}/volumes/`) ? path.split("/").at(-2) : undefined;
      const usage = name === undefined ? undefined : await pool.usage(name).catch(() => undefined);
      if (usage === undefined) return undefined;
      const { limitBytes: sizeBytes, usedBytes, availableBytes } = usage;
      return { sizeBytes, freeBytes: Math.max(0, sizeBytes - usedBytes), availableBytes, inodes: 0, freeInodes: 0 };
    },
  };
}
