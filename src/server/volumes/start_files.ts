/** Starts saving the files that apps write outside their volumes. See data/files/DESIGN.md. */
import { EventRecorder } from "../../client/events.ts";
import type { Informer } from "../../client/informer.ts";
import { AppContainers } from "../../data/files/node/containers.ts";
import type { Origin } from "../../data/files/node/records.ts";
import { SavedSets } from "../../data/files/node/saved_sets.ts";
import { filesTrashOf, serveFiles, shortIdOf } from "../../data/files/node/serve.ts";
import { listFilesOperation } from "../../data/files/operations.ts";
import { serveFileRestores } from "../../data/files/restore/serve.ts";
import type { FilesTrash } from "../../data/volumes/trash/operations.ts";
import { sleepUntilNextTick, withinTime } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import type { Threshold } from "../../node/eviction/thresholds.ts";
import { isFork } from "../../wherry_api/storage/fork_label.ts";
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
  const containers = new AppContainers({
    ...{ ...common, sets, signal },
    synced: Promise.all([pods.synced, namespaces.synced]),
    podOf: ({ namespace, name, uid }) => [pods.get(namespace, name)].find((pod) => pod?.metadata.uid === uid),
    isFork: (name) => isFork(namespaces.get(undefined, name)),
  });
  pods.on({ update: ({ metadata }) => containers.updatePod(metadata.uid) });
  const files = { ...common, containers, sets };
  serveFiles(handlers, files);
  const { loadVolumeWriter } = env;
  if (loadVolumeWriter !== undefined)
    serveFileRestores(handlers, { ...common, sets, loadWriter: () => containers.loaded.then(loadVolumeWriter) });
  const warn = (error: unknown) => log.warn("cannot purge saved files", { error: describeError(error) });
  const expire = async () => {
    await containers.loaded;
    while (!signal.aborted) {
      await sets.purgeExpired().catch(warn);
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
    wrap: (runtime) => containers.wrap(runtime),
    ...filesTrashOf(files),
    async reclaim(threshold) {
      // The stopped containers that wait to be saved may hold the missing space.
      await withinTime(clock, reclaimWaitMs, containers.removals());
      await withinTime(clock, reclaimWaitMs, sets.reclaim(threshold).catch(warn));
    },
  };
}
