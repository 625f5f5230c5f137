/**
 * Starts volume fencing, which freezes this node's pods before their volume fails over to another node. Call this
 * before starting the kubelet, which must use the returned runtime.
 */

import { EventRecorder } from "../../client/events.ts";
import { Informer } from "../../client/informer.ts";
import { Fence, type FenceOptions } from "../../data/volumes/fencing/fence.ts";
import { FencedPods } from "../../data/volumes/fencing/fenced_pods.ts";
import { fencedRuntime } from "../../data/volumes/fencing/fenced_runtime.ts";
import { claimKeyOfVolume, claimKeysOfPod } from "../../data/volumes/groups/volume_pods.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { markersDir } from "../../node/volumes/local_storage.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { NodeAccess } from "../node/node_access.ts";
import type { ServerEnv } from "../server_env.ts";

export async function startFencing(
  { access, pods, runtime }: { access: NodeAccess; pods: Informer<Pod>; runtime: ContainerRuntime },
  { nodeName, dataDir }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): Promise<{ readonly fence: Fence; readonly runtime: ContainerRuntime }> {
  const { client } = access;
  const { clock, random, guard } = env;
  const log = env.log.with({ area: "fencing" });
  const events = new EventRecorder({ client, clock, log, component: "volume-fencing", host: nodeName });
  const fencedPods = new FencedPods(runtime, guard);
  const { podsDir } = new KubeletRoot(dataDir);
  // The markers also show the pods that are gone from the API, and those of an earlier process.
  const podsUsing: FenceOptions["podsUsing"] = async (volume) => {
    const claimKey = claimKeyOfVolume(volume) ?? "";
    const uids = pods.list().flatMap((pod) => (claimKeysOfPod(pod).includes(claimKey) ? pod.metadata.uid : []));
    for (const uid of await env.podFiles.list(podsDir))
      if ((await env.podFiles.list(markersDir(`${podsDir}/${uid}`))).includes(volume.metadata.name)) uids.push(uid);
    return uids;
  };
  const fence = new Fence({ client, events, guard, pods: fencedPods, podsUsing, runtime, nodeName, clock, log });
  // Nothing is armed or renewed before replication starts, and replaces these with checks of the standby's copy.
  fence.armOnlyIf(() => false);
  fence.renewOnlyIf(() => false);
  await fence.recover();
  const volumes = new Informer(persistentVolumeKind, { client, clock, random, log });
  volumes.on({
    add: (volume) => fence.observe(volume),
    update: (volume) => fence.observe(volume),
    delete: (volume) => fence.observe(volume, /* isDeleted */ true),
  });
  lifecycle.trackTask("fenced volumes", volumes.run(lifecycle.stopSignal));
  lifecycle.trackTask("volume leases", fence.run(lifecycle.stopSignal));
  lifecycle.closeFirst("automatic failover", () => fence.disarm());
  // Use the kubelet's client, because on an agent it has an offline cache. A pod's local volumes can then be found even
  // while no server is reachable.
  const options = { fence, fencedPods, client: access.kubeletClient, pods, paused: env.freezer };
  return { fence, runtime: fencedRuntime(runtime, options) };
}
