/** Gives a restarted service its changed files before its process starts. See "Putting back" in ../DESIGN.md. */
import { posix } from "node:path";
import { describeError } from "../../../env/log.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { overridingRuntime } from "../../../node/container/overriding_runtime.ts";
import { type ContainerConfig, type ContainerRuntime, RuntimeError } from "../../../node/container/runtime.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { composeServiceOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { OpenFound } from "./archive.ts";
import { isServiceContainer, versionOf } from "./containers.ts";
import { awaitStop, type EarlierFilesOptions, putContents, readersOf } from "./earlier_files.ts";
import { latestFirst } from "./lineage.ts";
import { parentOf } from "./paths.ts";
import { type FoundFile, lastingPlacesOf, needsPutBack, type Origin, returningOf, type TreeEntry } from "./records.ts";
import type { Scan } from "./scan.ts";

export interface PutBackOptions extends EarlierFilesOptions {
  /** This node's pods. */
  pods(): readonly Observed<Pod>[];
  onPutBack(pod: Observed<Pod>, service: string): void;
  onFailed(pod: Observed<Pod>, service: string, why: string): void;
}

/** A container that has been created, and has not started. */
interface Successor {
  readonly runtime: ContainerRuntime;
  readonly pod: Observed<Pod>;
  readonly origin: Origin;
  /** What is mounted there is not the container's, and nothing may be written to it. */
  readonly mountPaths: readonly string[];
}

/** Docker mounts these files into every container. */
const dockerMounts = ["/etc/hostname", "/etc/hosts", "/etc/resolv.conf"];

/** How long the pod's previous container may take to stop. */
export const stopTimeoutOf = ({ spec }: Observed<Pod>): number =>
  Number(spec.terminationGracePeriodSeconds ?? 30) * 1000 + 60_000;

export const isActivePod = ({ metadata, status }: Observed<Pod>): boolean =>
  metadata.deletionTimestamp === undefined && status.phase !== "Succeeded" && status.phase !== "Failed";

/** `runtime` must be one that `AppContainers.wrap` has returned. */
export function puttingBack(runtime: ContainerRuntime, options: PutBackOptions): ContainerRuntime {
  return overridingRuntime(runtime, {
    createContainer: (sandboxId, config) => createWithFiles(runtime, options, sandboxId, config),
  });
}

async function createWithFiles(
  runtime: ContainerRuntime,
  options: PutBackOptions,
  sandboxId: string,
  config: ContainerConfig,
): Promise<string> {
  const { clock, containers } = options;
  const create = () => runtime.createContainer(sandboxId, config);
  const pod = options.pods().find(({ metadata }) => metadata.uid === config.pod.uid);
  const service = pod && composeServiceOf(pod);
  if (pod === undefined || service === undefined || !isServiceContainer(pod, config.name)) return create();
  await containers.loaded;
  const own = { namespace: service.namespace, app: service.project, service: config.name };
  const earlier = earlierContainersOf(options, pod, own);
  if (earlier.length === 0) return create();
  const image = await runtime.imageStatus(config.imageId ?? config.image);
  const ownMounts = config.mounts.map(({ containerPath }) => containerPath);
  const mountPaths = [...ownMounts, ...(image?.volumes ?? []), ...dockerMounts];
  let id = await create();
  for (const source of earlier.filter(({ imageId }) => imageId === image?.id)) {
    await awaitStop(options, source.id, stopTimeoutOf(pod));
    let failure: string | undefined;
    for (const read of readersOf(options, source.id))
      try {
        const origin = { ...own, id, createdMs: clock.now(), startedMs: clock.now() };
        const successor = { runtime, pod, origin, mountPaths };
        if (await read((scan, open) => copy(options, successor, source, scan, open))) return id;
      } catch (error) {
        // A part of a database is worse than none.
        await runtime.removeContainer(id);
        if (options.signal.aborted || (error instanceof RuntimeError && error.code === "Unavailable")) throw error;
        failure = describeError(error);
        id = await create();
      }
    // If nothing is left of this container, the files of an earlier one are better than none.
    if (failure === undefined) continue;
    options.onFailed(pod, config.name, failure);
    break;
  }
  return id;
}

/** Returns the containers that the new one may continue, the best first. */
function earlierContainersOf(
  options: PutBackOptions,
  pod: Observed<Pod>,
  service: Pick<Origin, "namespace" | "app" | "service">,
): Origin[] {
  const { uid } = pod.metadata;
  const version = versionOf(pod);
  // Two replicas must not both get the same files.
  const isAlone = !options
    .pods()
    .some((one) => one.metadata.uid !== uid && isActivePod(one) && versionOf(one) === version);
  const isContinued = (origin: Origin) =>
    origin.podUid === uid || (isAlone && version !== undefined && origin.version === version);
  return latestFirst(options, service, { withUnlocated: true })
    .filter(isContinued)
    .sort((a, b) => Number(b.podUid === uid) - Number(a.podUid === uid));
}

async function copy(
  options: PutBackOptions,
  { runtime, pod, origin, mountPaths }: Successor,
  source: Origin,
  scan: Scan,
  open: OpenFound,
): Promise<void> {
  const isOwn = ({ path }: { readonly path: string }) => !mountPaths.some((mountPath) => isWithin(path, mountPath));
  // If a mount's path leads through a link, the layer has its empty mount point under another path, with the same name.
  const mountNames = new Set(mountPaths.map((path) => posix.basename(path)));
  const hasMountName = ({ path }: { readonly path: string }) => mountNames.has(posix.basename(path));
  const isMountedFile = (file: FoundFile) => hasMountName(file) && file.bytes === 0 && !needsPutBack(file);
  const files = returningOf(scan.files.filter(isOwn)).filter((file) => !isMountedFile(file));
  if (files.length === 0) return;
  const ownTree = scan.tree?.filter(isOwn) ?? [];
  const parents = new Set([...files, ...ownTree].map(({ path }) => parentOf(path)));
  const isMountedDirectory = (entry: TreeEntry) =>
    hasMountName(entry) && entry.target === undefined && entry.uid === 0 && !parents.has(entry.path);
  const tree = ownTree.filter((entry) => !isMountedDirectory(entry));
  await putContents(options, runtime, origin.id, { files, tree, open });
  const inherited = [...tree, ...files.filter(({ isFromStart }) => !isFromStart)].map(({ path }) => path);
  const isWhole = !scan.gaps.some(({ isData }) => isData);
  const places = lastingPlacesOf(files);
  await options.containers.prepare({ origin, putBack: { from: source.id, isWhole, inherited, places } });
  options.onPutBack(pod, origin.service);
}
