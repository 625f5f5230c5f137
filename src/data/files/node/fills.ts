/** Fills a new volume with the files that a service had at its path. See "Filling a volume" in ../DESIGN.md. */
import type { Disk } from "../../../env/disk.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { overridingRuntime } from "../../../node/container/overriding_runtime.ts";
import { type ContainerConfig, type ContainerRuntime, RuntimeError } from "../../../node/container/runtime.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { composeServiceOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { FillAnswer, VolumeToFill } from "../../../wherry_api/storage/kept_files.ts";
import type { PrepareFill } from "../operations.ts";
import type { OpenFound } from "./archive.ts";
import { awaitStop, type Contents, type EarlierFilesOptions, putContents, readersOf } from "./earlier_files.ts";
import { latestFirst } from "./lineage.ts";
import { isActivePod, stopTimeoutOf } from "./put_back.ts";
import { FillRecord, isSameService, RecordDirectory, returningOf } from "./records.ts";
import type { Scan } from "./scan.ts";

export interface FillsOptions extends EarlierFilesOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly directory: string;
  pods(): readonly Observed<Pod>[];
  claimUidOf(namespace: string, name: string): Promise<string | undefined>;
}

/** Counts from when the volume's pods were last starting. It covers the rest of the trial, and a rollback. */
const keepMs = 3_600_000;

/** Returns where the container has all of the volume, and may write to it. */
function mountPathOf({ spec }: Observed<Pod>, container: string, { claim, hostPath }: VolumeToFill) {
  const names = (spec.volumes ?? [])
    .filter((one) => (claim ? one.persistentVolumeClaim?.claimName === claim.name : one.hostPath?.path === hostPath))
    .map(({ name }) => name);
  return [...spec.containers, ...(spec.initContainers ?? [])]
    .find(({ name }) => name === container)
    ?.volumeMounts?.find((one) => names.includes(one.name) && !one.readOnly && !one.subPath && !one.subPathExpr)
    ?.mountPath.replace(/\/$/, "");
}

/** Moves what is below `from` to `to`, except what another of the container's mounts would get. */
function contentsFor(scan: Scan, open: OpenFound, from: string, to: string, { mounts }: ContainerConfig): Contents {
  const inner = mounts.map(({ containerPath }) => containerPath).filter((path) => path.startsWith(`${to}/`));
  const move = <Entry extends { readonly path: string }>(entries: readonly Entry[]) =>
    entries
      .filter(({ path }) => isWithin(path, from))
      .map((entry) => ({ ...entry, path: to + entry.path.slice(from.length) }))
      .filter(({ path }) => !inner.some((mountPath) => isWithin(path, mountPath)));
  return {
    // In a host directory, a setuid file would be a way to the host.
    files: move(returningOf(scan.files)).map((file) => ({ ...file, mode: file.mode & 0o777 })),
    tree: move(scan.tree ?? []),
    open: (file) => open({ ...file, path: from + file.path.slice(to.length) }),
  };
}

export class Fills {
  readonly #options: FillsOptions;
  readonly #directory: RecordDirectory<FillRecord>;
  readonly #records = new Map<string, FillRecord>();
  readonly #mutex = new KeyedMutex();
  readonly #loaded: Promise<void>;

  constructor(options: FillsOptions) {
    this.#options = options;
    this.#directory = new RecordDirectory(options.disk, `${options.directory}/fills`, FillRecord);
    this.#loaded = this.#load().catch((error: unknown) =>
      options.log.warn("cannot read which volumes are to be filled", { error: describeError(error) }),
    );
  }

  async #load(): Promise<void> {
    for await (const record of this.#directory.load(this.#options.log)) this.#records.set(record.origin.id, record);
  }

  /** Whether the container must stay, because its service may need its files back. */
  async keeps(containerId: string): Promise<boolean> {
    await this.#loaded;
    return this.#records.has(containerId);
  }

  async removeExpired(): Promise<void> {
    await this.#loaded;
    const nowMs = this.#options.clock.now();
    for (const record of [...this.#records.values()]) {
      const { origin, untilMs } = record;
      if (untilMs < nowMs + keepMs / 2 && this.#isUnproven(record)) await this.#renew(origin.id);
      else if (untilMs < nowMs) await this.#remove(origin.id);
    }
  }

  /** Whether a one-shot step runs on one of the volumes, or a service with one is not ready. */
  #isUnproven({ origin, volumes }: FillRecord): boolean {
    const hasVolume = (pod: Observed<Pod>) =>
      pod.spec.containers.some(({ name }) => volumes.some((volume) => mountPathOf(pod, name, volume) !== undefined));
    const isServing = ({ metadata, status }: Observed<Pod>) =>
      !metadata.ownerReferences?.some(({ kind }) => kind === "Job") &&
      status.conditions?.some((one) => one.type === "Ready" && one.status === "True");
    return this.#options
      .pods()
      .some(
        (pod) => pod.metadata.namespace === origin.namespace && isActivePod(pod) && hasVolume(pod) && !isServing(pod),
      );
  }

  #renew(id: string): Promise<void> {
    return this.#mutex.run(id, async () => {
      const record = this.#records.get(id);
      if (record !== undefined) await this.#write({ ...record, untilMs: this.#options.clock.now() + keepMs });
    });
  }

  #remove(id: string): Promise<void> {
    return this.#mutex.run(id, async () => {
      await this.#directory.remove(id);
      this.#records.delete(id);
    });
  }

  async #write(record: FillRecord): Promise<void> {
    await this.#directory.write(record);
    this.#records.set(record.origin.id, record);
  }

  async prepare({ scope, service, volumes }: PrepareFill): Promise<FillAnswer> {
    const { clock, containers, disk } = this.#options;
    await Promise.all([this.#loaded, containers.loaded]);
    const own = { ...scope, service };
    const origin = latestFirst(this.#options, own).find(({ createdMs }) => createdMs >= scope.sinceMs);
    if (origin === undefined) throw new StatusError(404, "NotFound", `the files of ${service} are no longer there`);
    const refused: string[] = [];
    for (const { path, hostPath } of volumes)
      if (hostPath !== undefined && (await disk.exists(hostPath)) && (await disk.list(hostPath)).length > 0)
        refused.push(path);
    for (const record of [...this.#records.values()])
      if (isSameService(own, record.origin) && record.origin.id !== origin.id) await this.#remove(record.origin.id);
    const accepted = volumes.filter(({ path }) => !refused.includes(path));
    await this.#mutex.run(origin.id, () => this.#write({ origin, volumes: accepted, untilMs: clock.now() + keepMs }));
    return { refused };
  }

  /** Returns a runtime that creates no container on a promised volume until that is filled. */
  wrap(runtime: ContainerRuntime): ContainerRuntime {
    return overridingRuntime(runtime, {
      createContainer: async (sandboxId, config) => {
        await this.#loaded;
        const id = await runtime.createContainer(sandboxId, config);
        if (this.#records.size === 0) return id;
        const pod = this.#options.pods().find(({ metadata }) => metadata.uid === config.pod.uid);
        const service = pod && composeServiceOf(pod);
        for (const { origin } of [...this.#records.values()]) {
          if (!pod || service?.namespace !== origin.namespace || service.project !== origin.app) continue;
          await this.#mutex
            .run(origin.id, () => this.#fill(runtime, origin.id, { id, pod, config }))
            .catch(async (error: unknown) => {
              await runtime.removeContainer(id);
              const message = `cannot fill the volume with the files of ${origin.service}: ${describeError(error)}. To go on without all of them, dismiss their path with wherry files --dismiss`;
              throw new RuntimeError("Unknown", message);
            });
        }
        return id;
      },
    });
  }

  async #fill(runtime: ContainerRuntime, sourceId: string, { id, pod, config }: NewContainer): Promise<void> {
    const options = this.#options;
    for (const volume of this.#records.get(sourceId)?.volumes ?? []) {
      const mountPath = volume.isFilled ? undefined : mountPathOf(pod, config.name, volume);
      if (mountPath === undefined) continue;
      const { claim } = volume;
      if (claim && (await options.claimUidOf(config.pod.namespace, claim.name)) !== claim.uid) continue;
      await awaitStop(options, sourceId, stopTimeoutOf(pod));
      let hasOtherData = false;
      const copy = async (scan: Scan, open: OpenFound) => {
        const gap = scan.gaps.find(({ isData }) => isData);
        if (gap !== undefined && volume.isRequired) throw new Error(gap.message);
        hasOtherData =
          gap !== undefined || scan.files.some(({ path, place }) => place && !this.#covers(sourceId, path));
        await putContents(options, runtime, id, contentsFor(scan, open, volume.path, mountPath, config));
      };
      let isFilled = false;
      for (const read of readersOf(options, sourceId)) isFilled ||= await read(copy);
      if (!isFilled && volume.isRequired) throw new Error("its container is gone, and they were not saved");
      const record = this.#records.get(sourceId);
      const volumes = record?.volumes.map((one) => (one.path === volume.path ? { ...one, isFilled: true } : one)) ?? [];
      if (record !== undefined) await this.#write({ ...record, volumes });
      void options.containers.markPutBack(sourceId, !hasOtherData, volume.path);
    }
  }

  #covers(sourceId: string, path: string): boolean {
    return this.#records.get(sourceId)?.volumes.some((volume) => isWithin(path, volume.path)) ?? false;
  }
}

interface NewContainer {
  readonly id: string;
  readonly pod: Observed<Pod>;
  readonly config: ContainerConfig;
}
