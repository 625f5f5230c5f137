/** Starts saving the files that apps write outside their volumes. See data/files/DESIGN.md. */
import { EventRecorder } from "../../client/events.ts";
import type { Informer } from "../../client/informer.ts";
import { AppContainers } from "../../data/files/node/containers.ts";
import { type ExpiryOptions, expireSets } from "../../data/files/node/expiry.ts";
import { Fills } from "../../data/files/node/fills.ts";
import { isActivePod, type PutBackOptions, puttingBack } from "../../data/files/node/put_back.ts";
import type { Origin } from "../../data/files/node/records.ts";
import { SavedSets } from "../../data/files/node/saved_sets.ts";
import { filesTrashOf, serveFiles, shortIdOf } from "../../data/files/node/serve.ts";
import { StoppedServices } from "../../data/files/node/stopped.ts";
import { listUnclaimed } from "../../data/files/node/unclaimed.ts";
import { listFilesOperation, listUnclaimedOperation, prepareFillOperation } from "../../data/files/operations.ts";
import { serveFileRestores } from "../../data/files/restore/serve.ts";
import type { FilesTrash } from "../../data/volumes/trash/operations.ts";
import { sleepUntilNextTick, withinTime } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import type { Threshold } from "../../node/eviction/thresholds.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { findMissingMount } from "../../node/volumes/bind_mounts.ts";
import { isFork } from "../../wherry_api/storage/fork_label.ts";
import { filesPutBackReason } from "../../wherry_api/storage/kept_files.ts";
import type { VolumeContext } from "./volume_context.ts";

export interface SavedFiles extends FilesTrash {
  /** Wraps the kubelet's runtime. It must be the outermost wrapper, so that nothing removes a container before it. */
  wrap(runtime: ContainerRuntime): ContainerRuntime;
  /** Frees disk space until the threshold is no longer met. Never throws. */
  reclaim(threshold: Threshold): Promise<void>;
}

const expiryIntervalMs = 60_000;
const scanIntervalMs = 300_000;
const reclaimWaitMs = 10_000;

export function startFiles(
  {
    client,
    handlers,
    pods,
    config,
    env,
    lifecycle,
  }: Pick<VolumeContext, "client" | "handlers" | "pods" | "config" | "env" | "lifecycle">,
  namespaces: Informer<Namespace>,
): SavedFiles | undefined {
  const { clock, layers } = env;
  if (layers === undefined) {
    handlers.handle(listFilesOperation, async () => ({ sets: [] }));
    handlers.handle(listUnclaimedOperation, async () => ({ sets: [] }));
    return undefined;
  }
  const { nodeName, trashRetentionMs: retentionMs } = config;
  const signal = lifecycle.stopSignal;
  const log = env.log.with({ area: "files" });
  const events = new EventRecorder({ client, clock, log, component: "trash", host: nodeName });
  const node = { apiVersion: "v1", kind: "Node", metadata: { name: nodeName, uid: nodeName } };
  const onLost = (origin: Origin, why: string) => {
    const container = `container ${shortIdOf(origin)} of ${origin.namespace}/${origin.service}`;
    log.warn("files outside a volume were not kept", { container, why });
    events.report(
      node,
      "Warning",
      "FilesNotKept",
      `Files that the ${container} wrote outside its volumes are lost: ${why}`,
    );
  };
  const common = { ...env, log, layers, nodeName, retentionMs, onLost, directory: `${config.dataDir}/saved-files` };
  const sets = new SavedSets({ ...common, thresholds: config.node.eviction.thresholds });
  const containers: AppContainers = new AppContainers({
    ...common,
    sets,
    signal,
    synced: Promise.all([pods.synced, namespaces.synced]),
    podOf: ({ namespace, name, uid }) => [pods.get(namespace, name)].find((pod) => pod?.metadata.uid === uid),
    isKept: (id) => fills.keeps(id),
    isFork: (name) => isFork(namespaces.get(undefined, name)),
  });
  pods.on({ update: ({ metadata }) => containers.updatePod(metadata.uid) });
  const files = { ...common, containers, sets };
  const fills = new Fills({
    ...files,
    signal,
    pods: () => pods.list(),
    claimUidOf: async (namespace, name) =>
      (await client.get(persistentVolumeClaimKind, { namespace, name })).metadata.uid,
  });
  serveFiles(handlers, files);
  handlers.handle(prepareFillOperation, (request) => fills.prepare(request));
  const stopped = new StoppedServices(clock);
  const expiry: ExpiryOptions = {
    ...files,
    isAwaited: (origin) =>
      pods.list().some((pod) => pod.metadata.uid === origin.podUid && isActivePod(pod)) || stopped.has(origin),
  };
  handlers.handle(listUnclaimedOperation, async (request) => {
    stopped.set(request.stopped);
    return { sets: await listUnclaimed(expiry) };
  });
  const putBack: PutBackOptions = {
    ...files,
    signal,
    pods: () => pods.list(),
    onPutBack(pod, service) {
      const message = `The container ${service} has got back the files that the previous one had changed`;
      events.report(pod, "Normal", filesPutBackReason, message);
    },
    onFailed(pod, service, why) {
      log.warn("cannot put a container's files back", { pod: pod.metadata.name, service, why });
      const message = `The container ${service} starts without the files that the previous one had changed: ${why}`;
      events.report(pod, "Warning", "FilesNotPutBack", message);
    },
  };
  const { loadVolumeWriter } = env;
  const host = { files: env.podFiles, kubeletRoot: new KubeletRoot(config.dataDir), nodeName };
  if (loadVolumeWriter !== undefined)
    serveFileRestores(handlers, {
      ...common,
      sets,
      loadWriter: () => containers.loaded.then(loadVolumeWriter),
      findMissingMount: (path) => findMissingMount(host, path),
    });
  const warn = (error: unknown) => log.warn("cannot purge saved files", { error: describeError(error) });
  const expire = async () => {
    await containers.loaded;
    while (!signal.aborted) {
      await fills.removeExpired().catch(warn);
      await expireSets(expiry).catch(warn);
      await sleepUntilNextTick(clock, expiryIntervalMs, signal);
    }
  };
  const scan = async () => {
    while (!signal.aborted) {
      await containers.scanChanged();
      await sleepUntilNextTick(clock, scanIntervalMs, signal);
    }
  };
  lifecycle.trackTask("saved files", expire());
  void scan();
  return {
    wrap: (runtime) => fills.wrap(puttingBack(containers.wrap(runtime), putBack)),
    ...filesTrashOf(files),
    async reclaim(threshold) {
      // The stopped containers that wait to be saved may hold the missing space.
      await withinTime(clock, reclaimWaitMs, containers.removals());
      await withinTime(clock, reclaimWaitMs, sets.reclaim(threshold).catch(warn));
    },
  };
}
