/**
 * Manages one pod's directory on this node: its volumes, its hosts and resolv.conf files, and each container's mounts.
 * A "hold" blocks pods from using a volume or host path while its data is being replaced, for example by a restore.
 */

import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { sameValue } from "../../kinds/machinery/equality.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import { type AnyContainer, ConfigError, type EnvironmentSources } from "../container/environment.ts";
import type { Mount } from "../container/runtime.ts";
import { terminationFile } from "../container/termination_messages.ts";
import { type MountRecorder, recordMountsOfPod, throwIfMountsMissing } from "../volumes/bind_mounts.ts";
import { CertificateSources } from "../volumes/certificate_sources.ts";
import { throwIfPathsHeld } from "../volumes/path_holds.ts";
import type { MountedStorage } from "../volumes/pod_storage.ts";
import {
  type AnyVolume,
  hasContentFromApi,
  mountedVolumes,
  setUpVolume,
  volumeMounts,
  volumeReferences,
} from "../volumes/pod_volumes.ts";
import { PodTokens, tokenProjections } from "../volumes/service_account_tokens.ts";
import { VolumeError } from "../volumes/volume_error.ts";
import { composeHostsEntries, hostsFile, resolvConf } from "./dns_files.ts";
import { waitForPredecessors } from "./predecessors.ts";
import { readSources, readVolumeSources } from "./sources.ts";
import type { PodContext } from "./worker_context.ts";

export interface PreparedVolumes {
  /** The host path of each volume, by name. */
  readonly volumeStorage: ReadonlyMap<string, MountedStorage>;
  readonly sources: EnvironmentSources;
  /** When `sources` was read, on the monotonic clock. */
  readonly readAtMs: number;
}

const encoder = new TextEncoder();

const holdCheckTimeoutMs = 1000;
/**
 * The maximum interval between refreshes of API volumes, as in the Kubernetes kubelet. An API volume gets its content
 * from the API, for example from a ConfigMap or a Secret.
 */
const maxRefreshIntervalMs = 60_000;
/**
 * Refreshes are aligned to this interval, so that the process wakes only once for all pods that are due at about the
 * same time.
 */
const refreshAlignmentMs = 10_000;

/**
 * Returns everything that determines the content of these volumes. While the result stays the same, the files need no
 * update.
 */
function volumeInputs(
  { metadata, spec }: Observed<Pod>,
  podIp: string,
  volumes: readonly AnyVolume[],
  { configMap, secret, token, certificates = new Map() }: EnvironmentSources,
): readonly unknown[] {
  const { configMaps, secrets } = volumeReferences(volumes);
  const objects = [...configMaps.map(configMap), ...secrets.map(secret)];
  const versions = objects.map((object) => [object?.metadata.uid, object?.metadata.resourceVersion]);
  const tokens = tokenProjections(volumes).map(token);
  return [podIp, metadata.labels, metadata.annotations, spec, versions, tokens, [...certificates.values()]];
}

export class PodDirectory {
  readonly #podContext: PodContext;
  readonly #tokens: PodTokens;
  readonly #certificates: CertificateSources;
  #prepared: Promise<PreparedVolumes> | undefined;
  #reloading: Promise<EnvironmentSources> | undefined;
  /** True once the API has confirmed that none of the pod's host paths is on hold. */
  #hasCheckedPathHolds = false;
  #hasRecordedMounts = false;
  #preparedVolumeCount = 0;
  /** When the volumes are next compared with the API, on the monotonic clock. */
  #refreshDueMs = 0;
  /** The inputs from which the API volumes were last written. */
  #writtenInputs: readonly unknown[] = [];
  /**
   * The pod's labels and annotations at the last refresh. They are tracked because downward API volumes expose them.
   */
  #refreshedMetadata: DeepReadonly<ObjectMeta> | undefined;

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
    this.#tokens = new PodTokens(podContext);
    this.#certificates = new CertificateSources(podContext);
  }

  /** Discards the prepared state. Call it for a new sandbox, which has a new IP and needs fresh API objects. */
  reset(): void {
    this.#prepared = undefined;
  }

  /** Sets up the pod's volumes, /etc/hosts and /etc/resolv.conf, once for each sandbox. */
  prepare(pod: Observed<Pod>, podIp: string): Promise<PreparedVolumes> {
    // Set up again if the number of mounted volumes has changed. That happens if a new ephemeral container mounts a
    // volume that no other container uses.
    const volumeCount = mountedVolumes(pod).length;
    const preparing = (this.#preparedVolumeCount === volumeCount && this.#prepared) || this.#setUp(pod, podIp);
    this.#prepared = preparing;
    this.#preparedVolumeCount = volumeCount;
    preparing.catch(() => {
      if (this.#prepared === preparing) this.#prepared = undefined;
    });
    return preparing;
  }

  async #setUp(pod: Observed<Pod>, podIp: string): Promise<PreparedVolumes> {
    const { context, podDirectory } = this.#podContext;
    const { files, storage, hostInfo, dns } = context;
    this.#scheduleRefresh(pod);
    this.#writtenInputs = [];
    // Wait until no terminating pod still uses this pod's data.
    await waitForPredecessors(this.#podContext, pod);
    // Check for holds before setting up the volumes, because setup would create a missing host path as an empty
    // directory. A pod's first setup requires a response from the API. Later setups use `checkHolds`, which passes if
    // the API is slow or unreachable.
    await (this.#hasCheckedPathHolds ? this.#checkHolds(pod) : throwIfPathsHeld(context.client, files, pod));
    this.#hasCheckedPathHolds = true;
    await this.#checkMounts(pod);
    const certificates = await this.#certificates.prepare(pod);
    const sources = {
      ...(await readSources(context, pod, podIp, (currentPod) => this.#tokens.fetch(currentPod))),
      certificates,
    };
    const readAtMs = context.clock.monotonicMs();
    const volumeStorage = new Map<string, MountedStorage>();
    const resolver = resolvConf(pod, dns, await context.nodeResolvConf());
    for (const warning of resolver.warnings) this.#podContext.recordEvent("Warning", "DNSConfigForming", warning);
    const { namespace } = this.#podContext.identity;
    const serviceList = composeSettingsOf(pod)?.serviceHosts && (await context.client.list(serviceKind, { namespace }));
    const hosts =
      hostsFile(pod, podIp, hostInfo.hosts, dns.clusterDomain) +
      composeHostsEntries(pod, { nodeIp: context.nodeIp, podIp }, serviceList?.items ?? []);
    await Promise.all([
      files.writeFile(`${podDirectory}/etc-hosts`, encoder.encode(hosts), 0o644),
      files.writeFile(`${podDirectory}/resolv.conf`, encoder.encode(resolver.text), 0o644),
      ...mountedVolumes(pod).map(async (volume) => {
        // Skip image volumes. They are set up separately for each container, because a failed pull must be reported in
        // that container's status.
        if (volume.image !== undefined) return;
        const mounted = storage.handles(volume)
          ? await storage.setUp(pod, volume, podDirectory, this.#podContext.terminationSignal)
          : { path: await setUpVolume(context, podDirectory, volume, sources), readOnly: false };
        volumeStorage.set(volume.name, mounted);
      }),
    ]);
    return { volumeStorage, sources, readAtMs };
  }

  /**
   * Rereads the pod's ConfigMaps and Secrets and updates its volumes. Used if a container starts some time after the
   * volumes were prepared. Throws StatusError if the API does not respond.
   */
  reload(pod: Observed<Pod>, podIp: string): Promise<EnvironmentSources> {
    // Containers that start together share one reload, so that they do not write the same volume concurrently.
    this.#reloading ??= (async () => {
      const sources = await readSources(this.#podContext.context, pod, podIp, (currentPod) =>
        this.#tokens.current(currentPod),
      );
      await this.#updateApiVolumes(pod, podIp, sources);
      return sources;
    })().finally(() => {
      this.#reloading = undefined;
    });
    return this.#reloading;
  }

  /**
   * Throws VolumeError if one of the pod's volumes is on hold, or if a bind mount's disk is missing. Call it if a
   * container starts some time after the volumes were prepared.
   */
  async checkHolds(pod: Observed<Pod>): Promise<void> {
    await this.#checkHolds(pod);
    // An unresponsive storage server must not block the pod's termination.
    await Promise.race([this.#checkMounts(pod), this.#podContext.terminationRejection]);
  }

  async #checkMounts(pod: Observed<Pod>): Promise<void> {
    await throwIfMountsMissing(this.#mountRecorder(pod), pod);
    await this.#recordMounts(pod);
  }

  async #recordMounts(pod: Observed<Pod>): Promise<void> {
    this.#hasRecordedMounts = true;
    await recordMountsOfPod(this.#mountRecorder(pod), pod).catch((error: unknown) => {
      this.#podContext.log.warn("cannot record the disks of the pod's bind mounts", { error: describeError(error) });
    });
  }

  #mountRecorder({ spec }: Observed<Pod>): MountRecorder {
    const { files, kubeletRoot } = this.#podContext.context;
    return { files, kubeletRoot, nodeName: spec.nodeName ?? "" };
  }

  /**
   * If the API does not respond within a second, the check passes. Missing a hold is safe, because the component that
   * placed the hold stops the pod before it changes the data.
   */
  async #checkHolds(pod: Observed<Pod>): Promise<void> {
    const { context, podDirectory } = this.#podContext;
    const storageVolumes = mountedVolumes(pod).filter((volume) => context.storage.handles(volume));
    if (storageVolumes.length === 0 && !pod.spec.volumes?.some(({ hostPath }) => hostPath !== undefined)) return;
    const done = new AbortController();
    const hostPathCheck = throwIfPathsHeld(context.client, context.files, pod).catch((error: unknown) => {
      if (error instanceof VolumeError) throw error;
    });
    const checks = Promise.all([
      hostPathCheck,
      ...storageVolumes.map((volume) => context.storage.checkHold(pod, volume, podDirectory)),
    ]);
    await Promise.race([checks, sleep(context.clock, holdCheckTimeoutMs, done.signal)]).finally(() => done.abort());
  }

  /**
   * Rewrites the API volumes if their inputs have changed. If a volume's source object was deleted, the volume keeps
   * its files.
   */
  async #updateApiVolumes(pod: Observed<Pod>, podIp: string, objects: EnvironmentSources): Promise<void> {
    const { context, podDirectory } = this.#podContext;
    const sources = { ...objects, certificates: await this.#certificates.sync(pod) };
    const apiVolumes = mountedVolumes(pod).filter(hasContentFromApi);
    const inputs = volumeInputs(pod, podIp, apiVolumes, sources);
    if (sameValue(inputs, this.#writtenInputs)) return;
    this.#writtenInputs = [];
    let isComplete = true;
    for (const volume of apiVolumes)
      await setUpVolume(context, podDirectory, volume, sources).catch((error: unknown) => {
        isComplete = false;
        this.#reportVolumeError(error);
      });
    if (isComplete) this.#writtenInputs = inputs;
  }

  #reportVolumeError(error: unknown): void {
    if (!(error instanceof VolumeError)) throw error;
    this.#podContext.recordEvent("Warning", error.reason, error.message, undefined, error.annotations);
  }

  /** Computes the mounts of one container instance, and creates the files and directories that they need. */
  async prepareMounts(
    pod: Observed<Pod>,
    container: AnyContainer,
    attempt: number,
    volumeStorage: ReadonlyMap<string, MountedStorage>,
    env: readonly { readonly name: string; readonly value: string }[],
    supportsRecursiveReadOnly: boolean,
  ): Promise<Mount[]> {
    const { context, podDirectory } = this.#podContext;
    const { files } = context;
    const mounts = await Promise.all(
      volumeMounts(pod, container, volumeStorage, env, supportsRecursiveReadOnly).map(
        async ({ subPath, ...requestedMount }, index): Promise<Mount> => {
          const { propagation, ...withoutPropagation } = requestedMount;
          // Drop rslave if the host path is on a mount with private propagation, because Docker rejects that
          // combination. For example, the root mount is private on a host without systemd.
          const mount =
            propagation === "rslave" && !(await files.receivesMountPropagation(requestedMount.hostPath))
              ? withoutPropagation
              : requestedMount;
          if (subPath === undefined) return mount;
          const name = container.volumeMounts?.[index]?.name;
          const target = `${podDirectory}/volume-subpaths/${name}/${container.name}/${index}`;
          // An image volume's files are shared with other pods, so a missing subPath must not be created there.
          const isImage = pod.spec.volumes?.some((volume) => volume.name === name && volume.image !== undefined);
          if (isImage && (await files.kindOf(`${mount.hostPath}/${subPath}`)) === undefined)
            throw new ConfigError(`subPath "${subPath}" does not exist in the image of the volume "${name}"`);
          await files.mountSubPath(mount.hostPath, subPath, target).catch((cause: unknown) => {
            const mountDescription = `volumeMount "${name}" of container "${container.name}"`;
            throw new ConfigError(`failed to prepare subPath for ${mountDescription}: ${describeError(cause)}`, {
              cause,
            });
          });
          return { ...mount, hostPath: target };
        },
      ),
    );
    const mountedPaths = new Set(mounts.map(({ containerPath }) => containerPath));
    const managedFiles: readonly [string, string][] = [
      [`${podDirectory}/etc-hosts`, "/etc/hosts"],
      [`${podDirectory}/resolv.conf`, "/etc/resolv.conf"],
    ];
    for (const [hostPath, containerPath] of managedFiles)
      if (!mountedPaths.has(containerPath)) mounts.push({ hostPath, containerPath, readOnly: false });
    const messagePath = container.terminationMessagePath ?? "/dev/termination-log";
    if (messagePath !== "" && !mountedPaths.has(messagePath)) {
      const hostPath = terminationFile(podDirectory, container.name, attempt);
      await files.writeFile(hostPath, new Uint8Array(), 0o666);
      mounts.push({ hostPath, containerPath: messagePath, readOnly: false });
    }
    return mounts;
  }

  /**
   * Updates a running pod's volumes from their ConfigMaps, Secrets, tokens, labels and annotations, and lets storage
   * plugins refresh their volumes. Returns the delay until the next refresh, or undefined if the pod has no such
   * volumes. Never throws: a volume whose source is gone or unreadable stays unchanged.
   */
  async refresh(pod: Observed<Pod>, podIp: string): Promise<number | undefined> {
    const { context, podDirectory, log, terminationSignal } = this.#podContext;
    // A version before 0.7.0 may have started the pod. This is not awaited, because a share can hang.
    if (!this.#hasRecordedMounts) void this.#recordMounts(pod);
    const apiVolumes = mountedVolumes(pod).filter(hasContentFromApi);
    const storageVolumes = mountedVolumes(pod).filter((volume) => context.storage.handles(volume));
    if (apiVolumes.length + storageVolumes.length === 0) return undefined;
    const remainingMs = this.#refreshDueMs - context.clock.monotonicMs();
    const { labels, annotations } = pod.metadata;
    if (remainingMs > 0 && sameValue(this.#refreshedMetadata, { labels, annotations })) return remainingMs;
    this.#scheduleRefresh(pod);
    try {
      if (apiVolumes.length > 0)
        await this.#updateApiVolumes(
          pod,
          podIp,
          await readVolumeSources(context, pod, podIp, (currentPod) => this.#tokens.current(currentPod)),
        );
      for (const volume of storageVolumes)
        await context.storage
          .refresh(pod, volume, podDirectory, terminationSignal)
          .catch((error: unknown) => this.#reportVolumeError(error));
    } catch (error) {
      log.warn("cannot update the pod's volumes; retrying", { error: describeError(error) });
    }
    return this.#refreshDueMs - context.clock.monotonicMs();
  }

  #scheduleRefresh({ metadata: { labels, annotations } }: Observed<Pod>): void {
    const latestMs = this.#podContext.context.clock.monotonicMs() + maxRefreshIntervalMs;
    this.#refreshDueMs = latestMs - (latestMs % refreshAlignmentMs);
    this.#refreshedMetadata = { labels, annotations };
  }

  /** Releases the pod's persistent and image volumes once no container is running. The pod's own files stay. */
  async release(): Promise<void> {
    const { context, podDirectory, identity } = this.#podContext;
    await context.storage.tearDown({ uid: identity.uid, podDirectory });
    await context.unpackedImages.release(identity.uid);
    this.#prepared = undefined;
  }

  async remove(): Promise<void> {
    await this.release();
    const { context, identity } = this.#podContext;
    await context.kubeletRoot.removePod(context.files, identity.uid);
  }
}
