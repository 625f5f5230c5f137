/**
 * Preserves the data under an image's VOLUME paths when a Compose service's container is re-created. Each such path
 * gets a Docker volume, which is recorded as a PersistentVolume. A "slot" is the set of volumes that one replica uses.
 * See DESIGN.md.
 */

import type { Client } from "../../client/client.ts";
import { syncedOrAborted } from "../../client/controller.ts";
import { EventRecorder } from "../../client/events.ts";
import type { Informer } from "../../client/informer.ts";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { nameSuffix } from "../../env/random.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import { type ComposeService, composeServiceOf, type ImageVolume } from "../../wherry_api/storage/image_volumes.ts";
import { overridingRuntime } from "../container/overriding_runtime.ts";
import { type ContainerConfig, type ContainerRuntime, RuntimeError } from "../container/runtime.ts";
import type { DockerVolumes, MountedVolume } from "./docker_volumes.ts";
import {
  createVolume,
  ensureClaim,
  ensureRecreateStrategy,
  listRecordedVolumes,
  markUsed,
  type RecordedVolume,
  recordedDockerVolumesOn,
  unavailableSlots,
} from "./records.ts";

export interface ImageVolumesOptions extends Pick<Env, "clock" | "random" | "log"> {
  readonly client: Client;
  readonly docker: DockerVolumes;
  /** This node's pods. */
  readonly pods: Informer<Pod>;
  readonly nodeName: string;
  /** Moves the data of a deleted volume to the trash. */
  moveToTrash(volume: Observed<PersistentVolume>): Promise<void>;
}

interface ExistingVolumes {
  readonly pod: Observed<Pod>;
  readonly service: ComposeService;
  readonly volumes: readonly MountedVolume[];
}

const retryMs = 5000;
/**
 * How long a pod waits before retrying after its PersistentVolumeClaim was rejected. Retries are spaced out because
 * each attempt writes a PersistentVolume.
 */
const rejectionRetryMs = 15_000;
/** Slots that were released within this interval of each other are treated as equally recent. */
const recencyToleranceMs = 5000;

/** Normalises a path as Docker does when it compares mount points. */
const cleanPath = (path: string) =>
  `/${path
    .split("/")
    .filter((part) => part !== "" && part !== ".")
    .join("/")}`;

export class ImageVolumes {
  readonly #options: ImageVolumesOptions;
  readonly #events: EventRecorder;
  /**
   * The IDs of the containers that already mounted image volumes at startup. Those volumes may be anonymous, and a
   * normal removal would delete them together with the container.
   */
  readonly #containerIdsWithVolumesToKeep = new Set<string>();
  /** One lock per service, so that two replicas never choose the same volumes. */
  readonly #locks = new Map<string, Promise<unknown>>();
  /** The UIDs of the pods that have a slot. */
  readonly #podsWithSlot = new Set<string>();
  /** Recent claim rejections, by pod UID. */
  readonly #rejections = new Map<string, { readonly error: RuntimeError; readonly untilMs: number }>();
  readonly #firstAdoptionAttempt = Promise.withResolvers<void>();
  #hasScannedContainers = false;

  constructor(options: ImageVolumesOptions) {
    const { client, clock, log, nodeName } = options;
    this.#options = options;
    this.#events = new EventRecorder({ client, clock, log, component: "kubelet", host: nodeName });
    options.pods.on({
      update: (pod) => void (pod.metadata.deletionTimestamp && this.#releaseSlot(pod)),
      delete: (pod) => this.#releaseSlot(pod),
    });
  }

  /** Marks the pod's slot as the most recently used, so that the replacement pod picks the same slot. */
  #releaseSlot(pod: Observed<Pod>): void {
    const { client, clock, log, nodeName } = this.#options;
    const { uid } = pod.metadata;
    this.#rejections.delete(uid);
    const service = composeServiceOf(pod);
    if (service === undefined || !this.#podsWithSlot.delete(uid)) return;
    this.#withServiceLock(service, async () => {
      for (const record of await listRecordedVolumes(client, service, nodeName))
        if (record.lastPodUid === uid) await markUsed(client, record, uid, clock.now());
    }).catch((error: unknown) =>
      log.warn("cannot record the last use of an image volume", { error: describeError(error) }),
    );
  }

  /** Wraps `runtime` so that the containers of Compose services get volumes for their images' VOLUME paths. */
  wrap(runtime: ContainerRuntime): ContainerRuntime {
    const overrides: Partial<ContainerRuntime> = {
      createContainer: async (sandboxId, config) => {
        const namedVolumes = await this.#volumesFor(config, runtime);
        return runtime.createContainer(sandboxId, namedVolumes.length === 0 ? config : { ...config, namedVolumes });
      },
      removeContainer: async (id) => {
        await this.#firstAdoptionAttempt.promise;
        if (!this.#hasScannedContainers)
          throw new RuntimeError("Unavailable", "Cannot remove a container before its volumes are known");
        if (this.#containerIdsWithVolumesToKeep.has(id)) await this.#options.docker.removeContainerKeepingVolumes(id);
        await runtime.removeContainer(id);
        this.#containerIdsWithVolumesToKeep.delete(id);
      },
    };
    return overridingRuntime(runtime, overrides);
  }

  /**
   * Adopts the volumes of existing containers by recording them as PersistentVolumes. A version before 0.2.0 may have
   * started those containers without such records. Call this method once, at startup.
   */
  async adoptExisting(signal: AbortSignal): Promise<void> {
    const { pods, clock, log } = this.#options;
    await syncedOrAborted([pods.synced], signal);
    const candidates = pods.list();
    let pending: ExistingVolumes[] = [];
    while (!signal.aborted) {
      const errors: unknown[] = [];
      try {
        if (!this.#hasScannedContainers) pending = await this.#scan(candidates);
        this.#hasScannedContainers = true;
      } catch (error) {
        errors.push(error);
      }
      for (const existing of pending.splice(0))
        await this.#withServiceLock(existing.service, () => this.#adopt(existing)).catch((error: unknown) => {
          errors.push(error);
          pending.push(existing);
        });
      this.#firstAdoptionAttempt.resolve();
      if (errors.length === 0) return;
      log.warn("cannot record the image volumes of Compose services; retrying", { error: describeError(errors[0]) });
      await sleep(clock, retryMs, signal);
    }
    this.#firstAdoptionAttempt.resolve();
  }

  /**
   * Returns the volumes of each pod's newest container.
   *
   * Also fills `#containerIdsWithVolumesToKeep`. The volumes to keep are the returned ones and those that already have
   * a PersistentVolume. Every container that mounts such a volume is added, not only the newest one. An older container
   * may have created the volume, and Docker deletes an anonymous volume together with the container that created it.
   */
  async #scan(pods: readonly Observed<Pod>[]): Promise<ExistingVolumes[]> {
    const { client, docker, nodeName } = this.#options;
    const found: ExistingVolumes[] = [];
    for (const pod of pods) {
      const service = composeServiceOf(pod);
      if (service === undefined) continue;
      const volumes = (await docker.newestContainer(pod.metadata.uid, service.service))?.volumes ?? [];
      if (volumes.length > 0) found.push({ pod, service, volumes });
    }
    const mounted = found.flatMap(({ volumes }) => volumes.map(({ name }) => name));
    for (const name of new Set([...mounted, ...(await recordedDockerVolumesOn(client, nodeName))]))
      for (const { id } of await docker.containersUsing(name)) this.#containerIdsWithVolumesToKeep.add(id);
    return found;
  }

  async #adopt({ pod, service, volumes }: ExistingVolumes): Promise<void> {
    const { client, clock, nodeName } = this.#options;
    const records = await listRecordedVolumes(client, service, nodeName);
    this.#podsWithSlot.add(pod.metadata.uid);
    const recorded = records.filter(({ dockerVolume }) => volumes.some(({ name }) => name === dockerVolume));
    // A `lastUsedMs` of 0 means that no time has been recorded yet.
    for (const record of recorded)
      if (record.lastUsedMs === 0 && record.lastPodUid === pod.metadata.uid)
        await markUsed(client, record, record.lastPodUid, clock.now());
    const slot = recorded[0]?.slot ?? this.#newSlot();
    await ensureRecreateStrategy(client, service);
    for (const { name, containerPath } of volumes)
      if (!recorded.some(({ dockerVolume }) => dockerVolume === name)) {
        const { volume, record } = await this.#createPersistentVolume(pod, service, slot, containerPath, name);
        // Do not fail if the claim is rejected, because the volume already holds data. The service's next pod will wait
        // until the claim exists.
        await ensureClaim(client, volume, record).catch((error: unknown) => {
          const message = `${containerPath} is kept in the PersistentVolume ${volume.metadata.name}, but its claim cannot be created: ${describeError(error)}`;
          this.#events.report(pod, "Warning", "ImageVolumeUnclaimed", message);
        });
      }
  }

  async #volumesFor(config: ContainerConfig, runtime: ContainerRuntime): Promise<MountedVolume[]> {
    const { pods, docker } = this.#options;
    const pod = pods.get(config.pod.namespace, config.pod.name);
    const service = pod?.metadata.uid === config.pod.uid ? composeServiceOf(pod) : undefined;
    if (pod === undefined || service === undefined) return [];
    const runsInOtherServicePod = service.service !== config.name;
    if (runsInOtherServicePod && composeSettingsOf(pod)?.containers[config.name] === undefined) return [];
    const image = await runtime.imageStatus(config.imageId ?? config.image);
    if (image === undefined) throw new RuntimeError("ImageNotFound", `No such image: ${config.image}`);
    const mounted = new Set(config.mounts.map(({ containerPath }) => cleanPath(containerPath)));
    const paths = [...new Set(image.volumes?.map(cleanPath))].filter((path) => !mounted.has(path));
    if (paths.length === 0) return [];
    // On a restart, reuse the previous container's volumes without calling the API, so that restarts work even if the
    // cluster has lost quorum.
    const previous = (await docker.newestContainer(config.pod.uid, config.name))?.volumes ?? [];
    const inherited = previous.filter(({ containerPath }) => paths.includes(containerPath));
    if (inherited.length === paths.length) return inherited;
    await this.#firstAdoptionAttempt.promise;
    try {
      // With `network_mode: service:OTHER`, a container runs in the pod of OTHER and shares that pod's slot. Its
      // volumes are recorded under "CONTAINER:/PATH" instead of "/PATH".
      const prefix = runsInOtherServicePod ? `${config.name}:` : "";
      const keys = paths.map((path) => prefix + path);
      const assigned = await this.#withServiceLock(service, () => this.#assignVolumes(pod, service, keys));
      return assigned.map(({ name, containerPath }) => ({ name, containerPath: containerPath.slice(prefix.length) }));
    } catch (error) {
      if (error instanceof RuntimeError) throw error;
      throw new RuntimeError(
        "Unknown",
        `cannot record the volumes of the image ${config.image}: ${describeError(error)}`,
      );
    }
  }

  async #assignVolumes(
    pod: Observed<Pod>,
    service: ComposeService,
    paths: readonly string[],
  ): Promise<MountedVolume[]> {
    const { client, clock, docker, nodeName } = this.#options;
    const { uid } = pod.metadata;
    const rejection = this.#rejections.get(uid);
    if (rejection !== undefined && clock.monotonicMs() < rejection.untilMs) throw rejection.error;
    // A slot can be temporarily unavailable, for example while a backup is being restored into it. Read the unavailable
    // slots before the volume records, in case a restore finishes between the two reads. In the opposite order, the
    // restored volume might have no record yet in the first read, and no longer be unavailable in the second. The pod
    // would then get a new, empty volume.
    const unavailable = await unavailableSlots(client, service);
    const records = (await listRecordedVolumes(client, service, nodeName)).filter(
      ({ hasActiveClaim }) => hasActiveClaim,
    );
    const existingSlot = await this.#chooseSlot(records, uid);
    const [blockedReason] = existingSlot === undefined ? unavailable.values() : [unavailable.get(existingSlot)];
    if (blockedReason !== undefined)
      throw new RuntimeError("Unknown", `waiting for the image's volume at ${blockedReason}`);
    const slot = existingSlot ?? this.#newSlot();
    const slotRecords = records.filter((record) => record.slot === slot);
    await ensureRecreateStrategy(client, service);
    for (const record of slotRecords) if (record.lastPodUid !== uid) await markUsed(client, record, uid, clock.now());
    this.#podsWithSlot.add(uid);
    const volumes: MountedVolume[] = [];
    for (const path of paths) {
      const record = slotRecords.find((each) => each.path === path);
      if (record !== undefined) {
        await this.#createClaim(pod, record.volume, record);
        if (!(await docker.exists(record.dockerVolume))) {
          const message = `the Docker volume ${record.dockerVolume} was removed outside Wherry, so ${path} starts empty`;
          this.#events.report(pod, "Warning", "ImageVolumeLost", message);
        }
      }
      const name = record?.dockerVolume ?? (await this.#createVolumeAndClaim(pod, service, slot, path));
      volumes.push({ name, containerPath: path });
    }
    return volumes;
  }

  /**
   * Returns the pod's own slot, or else the most recently used slot that no active pod has. Returns undefined if there
   * is neither. Throws if the slot's previous pod is terminating but still has a running container.
   */
  async #chooseSlot(records: readonly RecordedVolume[], podUid: string): Promise<string | undefined> {
    const { pods, docker } = this.#options;
    const podRecord = records.find(({ lastPodUid }) => lastPodUid === podUid);
    if (podRecord !== undefined) return podRecord.slot;
    const isActive = ({ metadata, status }: Observed<Pod>) =>
      metadata.deletionTimestamp === undefined && status.phase !== "Succeeded" && status.phase !== "Failed";
    const activePodUids = new Set(
      pods
        .list()
        .filter(isActive)
        .map(({ metadata }) => metadata.uid),
    );
    const takenSlots = new Set(
      records.flatMap(({ slot, lastPodUid = "" }) => (activePodUids.has(lastPodUid) ? slot : [])),
    );
    const freeRecords = records.filter(({ slot }) => !takenSlots.has(slot));
    const lastUsedMs = Math.max(...freeRecords.map((record) => record.lastUsedMs));
    // If several replicas stopped at about the same time, their slots are equally recent. Break the tie by taking the
    // slot that was created first. Slot names sort by creation time.
    const [slot] = freeRecords
      .flatMap((record) => (lastUsedMs - record.lastUsedMs <= recencyToleranceMs ? record.slot : []))
      .sort();
    if (slot === undefined) return undefined;
    const volumes = freeRecords.filter((record) => record.slot === slot);
    const mountingContainers = await Promise.all(
      volumes.map(({ dockerVolume }) => docker.containersUsing(dockerVolume)),
    );
    if (!mountingContainers.flat().some(({ state }) => state === "running" || state === "paused")) return slot;
    throw new RuntimeError("Unknown", "waiting for the previous pod to release the image's volumes");
  }

  #newSlot(): string {
    const { clock, random } = this.#options;
    return `${Math.floor(clock.now()).toString(36)}-${nameSuffix(random)}`;
  }

  /**
   * Creates a PersistentVolume for `existingDockerVolume`. If that argument is omitted, creates a new Docker volume
   * first.
   */
  async #createPersistentVolume(
    pod: Observed<Pod>,
    service: ComposeService,
    slot: string,
    path: string,
    existingDockerVolume?: string,
  ): Promise<{ readonly volume: Observed<PersistentVolume>; readonly record: ImageVolume }> {
    const { client, clock, docker, random, nodeName } = this.#options;
    const id = nameSuffix(random, 12);
    const dockerVolume =
      existingDockerVolume ?? `wherry_${service.namespace}_${service.project}_${service.service}_${id}`;
    const record = { ...service, slot, path, node: nodeName, dockerVolume };
    const hostPath = await docker.ensure(dockerVolume);
    const volume = await createVolume(client, record, { id, hostPath, podUid: pod.metadata.uid, nowMs: clock.now() });
    return { volume, record };
  }

  /**
   * Creates a volume with its claim, and returns its name in Docker. Leaves nothing behind if the claim is rejected.
   */
  async #createVolumeAndClaim(
    pod: Observed<Pod>,
    service: ComposeService,
    slot: string,
    path: string,
  ): Promise<string> {
    const { client, docker } = this.#options;
    const { volume, record } = await this.#createPersistentVolume(pod, service, slot, path);
    try {
      await this.#createClaim(pod, volume, record);
    } catch (error) {
      // Clean up only if the claim was definitely rejected. After any other error the claim may exist, and the next
      // attempt reuses this volume.
      if (error instanceof RuntimeError) {
        const { name, uid } = volume.metadata;
        await client.delete(persistentVolumeKind, { name }, { preconditions: { uid } });
        await docker.remove(record.dockerVolume);
      }
      throw error;
    }
    return record.dockerVolume;
  }

  /** Creates the volume's claim. Throws RuntimeError if admission denies it, for example because of a quota. */
  async #createClaim(pod: Observed<Pod>, volume: Observed<PersistentVolume>, record: ImageVolume): Promise<void> {
    const { client, clock } = this.#options;
    try {
      await ensureClaim(client, volume, record);
    } catch (cause) {
      if (!(cause instanceof StatusError) || ![400, 403, 422].includes(cause.code)) throw cause;
      const error = new RuntimeError(
        "Unknown",
        `the image's VOLUME ${record.path} needs a claim, which was rejected: ${cause.message}. Have an administrator allow the claim, or mount a volume or a tmpfs at that path`,
      );
      this.#rejections.set(pod.metadata.uid, { error, untilMs: clock.monotonicMs() + rejectionRetryMs });
      throw error;
    }
  }

  async #withServiceLock<T>({ namespace, project, service }: ComposeService, work: () => Promise<T>): Promise<T> {
    const key = `${namespace}/${project}/${service}`;
    const running = (this.#locks.get(key) ?? Promise.resolve()).then(work, work);
    this.#locks.set(key, running);
    try {
      return await running;
    } finally {
      if (this.#locks.get(key) === running) this.#locks.delete(key);
    }
  }
}
