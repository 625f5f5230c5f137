/** One pod's directory on this node: its volumes, its hosts and resolv.conf files, and each container's mounts. */

import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { composeSettingsOf } from "../../kinds/core/pod/compose_settings.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { sameValue } from "../../kinds/machinery/equality.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type AnyContainer, ConfigError, type EnvironmentSources } from "../container/environment.ts";
import type { Mount } from "../container/runtime.ts";
import { terminationFile } from "../container/termination_messages.ts";
import { CertificateSources } from "../volumes/certificate_sources.ts";
import { refuseHeldPaths } from "../volumes/path_holds.ts";
import type { MountedStorage } from "../volumes/pod_storage.ts";
import {
  type AnyVolume,
  isFromApi,
  mountedVolumes,
  setUpVolume,
  volumeMounts,
  volumeReferences,
} from "../volumes/pod_volumes.ts";
import { PodTokens, tokenProjections } from "../volumes/service_account_tokens.ts";
import { VolumeError } from "../volumes/volume_error.ts";
import { composeHosts, hostsFile, resolvConf } from "./dns_files.ts";
import { waitForPredecessors } from "./predecessors.ts";
import { readSources, readVolumeSources } from "./sources.ts";
import type { PodContext } from "./worker_context.ts";

export interface PreparedVolumes {
  /** Where each volume lies. */
  readonly volumeStorage: ReadonlyMap<string, MountedStorage>;
  readonly sources: EnvironmentSources;
  /** Monotonic: when `sources` was read. */
  readonly readAtMs: number;
}

const encoder = new TextEncoder();

const holdCheckMs = 1000;
/** So old may what volumes show be, as by Kubernetes' kubelet. */
const refreshMs = 60_000;
/** Pods that are due at about the same time wake the process once. */
const refreshBeatMs = 10_000;

/** All that decides what is in these volumes: the same again needs no look at their files. */
function makings(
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
  /** True once the API has shown that none of the pod's host paths is held. */
  #hasCheckedPaths = false;
  /** How many volumes are prepared. */
  #preparedCount = 0;
  /** Monotonic: when volumes are compared with the API again. */
  #refreshDueMs = 0;
  /** What the volumes from the API were last made of. */
  #madeOf: readonly unknown[] = [];
  /** Of the pod itself, which volumes may show too. */
  #shown: DeepReadonly<ObjectMeta> | undefined;

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
    this.#tokens = new PodTokens(podContext);
    this.#certificates = new CertificateSources(podContext);
  }

  /** A new sandbox is a new address, and sees what the objects say then. */
  renew(): void {
    this.#prepared = undefined;
  }

  /** Makes the pod's volumes and name files, once a sandbox. */
  prepare(pod: Observed<Pod>, podIp: string): Promise<PreparedVolumes> {
    // A container that is added to debug the pod may mount what no other one does.
    const wanted = mountedVolumes(pod).length;
    const making = (this.#preparedCount === wanted && this.#prepared) || this.#make(pod, podIp);
    this.#prepared = making;
    this.#preparedCount = wanted;
    making.catch(() => {
      if (this.#prepared === making) this.#prepared = undefined;
    });
    return making;
  }

  async #make(pod: Observed<Pod>, podIp: string): Promise<PreparedVolumes> {
    const { context, root } = this.#podContext;
    const { files, storage, hostInfo, dns } = context;
    this.#showFrom(pod);
    this.#madeOf = [];
    await waitForPredecessors(this.#podContext, pod);
    // This comes before the volumes, because a host path that is missing would be created empty.
    await (this.#hasCheckedPaths ? this.checkHolds(pod) : refuseHeldPaths(context.client, files, pod));
    this.#hasCheckedPaths = true;
    const certificates = await this.#certificates.prepare(pod);
    const sources = { ...(await readSources(context, pod, podIp, (of) => this.#tokens.fetch(of))), certificates };
    const readAtMs = context.clock.monotonicMs();
    const volumeStorage = new Map<string, MountedStorage>();
    const resolver = resolvConf(pod, dns, await context.nodeResolvConf());
    for (const complaint of resolver.complaints) this.#podContext.event("Warning", "DNSConfigForming", complaint);
    const { namespace } = this.#podContext.identity;
    const listed = composeSettingsOf(pod)?.serviceHosts && (await context.client.list(serviceKind, { namespace }));
    const hosts =
      hostsFile(pod, podIp, hostInfo.hosts, dns.clusterDomain) +
      composeHosts(pod, { nodeIp: context.nodeIp, podIp }, listed?.items ?? []);
    await Promise.all([
      files.writeFile(`${root}/etc-hosts`, encoder.encode(hosts), 0o644),
      files.writeFile(`${root}/resolv.conf`, encoder.encode(resolver.text), 0o644),
      ...mountedVolumes(pod).map(async (volume) => {
        // Each container sets up its image volumes, because a failed pull is reported in its status.
        if (volume.image !== undefined) return;
        const mounted = storage.holds(volume)
          ? await storage.setUp(pod, volume, root, this.#podContext.starting)
          : { path: await setUpVolume(context, root, volume, sources), readOnly: false };
        volumeStorage.set(volume.name, mounted);
      }),
    ]);
    return { volumeStorage, sources, readAtMs };
  }

  /**
   * Reads the pod's ConfigMaps and Secrets again and updates its volumes, for a container that starts later than the
   * volumes were prepared. Rejects with StatusError if the API does not respond.
   */
  reload(pod: Observed<Pod>, podIp: string): Promise<EnvironmentSources> {
    // Containers that start together share one reload, so that they do not write the same volume concurrently.
    this.#reloading ??= (async () => {
      const sources = await readSources(this.#podContext.context, pod, podIp, (of) => this.#tokens.current(of));
      await this.#update(pod, podIp, sources);
      return sources;
    })().finally(() => {
      this.#reloading = undefined;
    });
    return this.#reloading;
  }

  /**
   * For a container that starts later than the volumes were prepared. Rejects with VolumeError if one is now held. A
   * slow API does not delay the start, because the owner of a hold stops the pod before it touches the data.
   */
  async checkHolds(pod: Observed<Pod>): Promise<void> {
    const { context, root } = this.#podContext;
    const stored = mountedVolumes(pod).filter((volume) => context.storage.holds(volume));
    if (stored.length === 0 && !pod.spec.volumes?.some(({ hostPath }) => hostPath !== undefined)) return;
    const done = new AbortController();
    const paths = refuseHeldPaths(context.client, context.files, pod).catch((error: unknown) => {
      if (error instanceof VolumeError) throw error;
    });
    const checks = Promise.all([paths, ...stored.map((volume) => context.storage.checkHold(pod, volume, root))]);
    await Promise.race([checks, sleep(context.clock, holdCheckMs, done.signal)]).finally(() => done.abort());
  }

  /** Writes the volumes that show API objects, if those changed. A volume whose source is gone keeps its files. */
  async #update(pod: Observed<Pod>, podIp: string, objects: EnvironmentSources): Promise<void> {
    const { context, root } = this.#podContext;
    const sources = { ...objects, certificates: await this.#certificates.sync(pod) };
    const shown = mountedVolumes(pod).filter(isFromApi);
    const madeOf = makings(pod, podIp, shown, sources);
    if (sameValue(madeOf, this.#madeOf)) return;
    this.#madeOf = [];
    let isComplete = true;
    for (const volume of shown)
      await setUpVolume(context, root, volume, sources).catch((error: unknown) => {
        isComplete = false;
        this.#report(error);
      });
    if (isComplete) this.#madeOf = madeOf;
  }

  #report(error: unknown): void {
    if (!(error instanceof VolumeError)) throw error;
    this.#podContext.event("Warning", error.reason, error.message);
  }

  /** What one instance of a container mounts; the files and folders are there then. */
  async mounts(
    pod: Observed<Pod>,
    container: AnyContainer,
    attempt: number,
    volumeStorage: ReadonlyMap<string, MountedStorage>,
    env: readonly { readonly name: string; readonly value: string }[],
    supportsRecursiveReadOnly: boolean,
  ): Promise<Mount[]> {
    const { context, root } = this.#podContext;
    const { files } = context;
    const mounts = await Promise.all(
      volumeMounts(pod, container, volumeStorage, env, supportsRecursiveReadOnly).map(
        async ({ subPath, ...wanted }, index): Promise<Mount> => {
          const { propagation, ...rest } = wanted;
          // An engine refuses to follow mounts where there are none to follow, as below the root of a machine without systemd.
          const mount = propagation === "rslave" && !(await files.canFollowMounts(wanted.hostPath)) ? rest : wanted;
          if (subPath === undefined) return mount;
          const name = container.volumeMounts?.[index]?.name;
          const target = `${root}/volume-subpaths/${name}/${container.name}/${index}`;
          // Other pods share the image's files, so nothing may be created in them.
          const isImage = pod.spec.volumes?.some((volume) => volume.name === name && volume.image !== undefined);
          if (isImage && (await files.kindOf(`${mount.hostPath}/${subPath}`)) === undefined)
            throw new ConfigError(`subPath "${subPath}" does not exist in the image of the volume "${name}"`);
          await files.mountInside(mount.hostPath, subPath, target).catch((cause: unknown) => {
            const where = `volumeMount "${name}" of container "${container.name}"`;
            throw new ConfigError(`failed to prepare subPath for ${where}: ${describeError(cause)}`, { cause });
          });
          return { ...mount, hostPath: target };
        },
      ),
    );
    const taken = new Set(mounts.map(({ containerPath }) => containerPath));
    const own: readonly [string, string][] = [
      [`${root}/etc-hosts`, "/etc/hosts"],
      [`${root}/resolv.conf`, "/etc/resolv.conf"],
    ];
    for (const [hostPath, containerPath] of own)
      if (!taken.has(containerPath)) mounts.push({ hostPath, containerPath, readOnly: false });
    const messagePath = container.terminationMessagePath ?? "/dev/termination-log";
    if (messagePath !== "" && !taken.has(messagePath)) {
      const hostPath = terminationFile(root, container.name, attempt);
      await files.writeFile(hostPath, new Uint8Array(), 0o666);
      mounts.push({ hostPath, containerPath: messagePath, readOnly: false });
    }
    return mounts;
  }

  /**
   * For a pod that runs: its volumes follow the ConfigMaps, Secrets, tokens, labels and annotations that they show, and storage has what has become
   * due. Resolves to the milliseconds after which to ask again; undefined: there are no such volumes. Never rejects: a volume whose source is
   * gone or cannot be read stays as it is.
   */
  async refresh(pod: Observed<Pod>, podIp: string): Promise<number | undefined> {
    const { context, root, log, starting } = this.#podContext;
    const shown = mountedVolumes(pod).filter(isFromApi);
    const stored = mountedVolumes(pod).filter((volume) => context.storage.holds(volume));
    if (shown.length + stored.length === 0) return undefined;
    const leftMs = this.#refreshDueMs - context.clock.monotonicMs();
    const { labels, annotations } = pod.metadata;
    if (leftMs > 0 && sameValue(this.#shown, { labels, annotations })) return leftMs;
    this.#showFrom(pod);
    try {
      if (shown.length > 0)
        await this.#update(pod, podIp, await readVolumeSources(context, pod, podIp, (of) => this.#tokens.current(of)));
      for (const volume of stored)
        await context.storage.refresh(pod, volume, root, starting).catch((error: unknown) => this.#report(error));
    } catch (error) {
      log.warn("cannot update the pod's volumes; retrying", { error: describeError(error) });
    }
    return this.#refreshDueMs - context.clock.monotonicMs();
  }

  #showFrom({ metadata: { labels, annotations } }: Observed<Pod>): void {
    const latestMs = this.#podContext.context.clock.monotonicMs() + refreshMs;
    this.#refreshDueMs = latestMs - (latestMs % refreshBeatMs);
    this.#shown = { labels, annotations };
  }

  /** No container of the pod runs any more: storage that outlives it is let go. Its own files stay. */
  async release(): Promise<void> {
    const { context, root, identity } = this.#podContext;
    await context.storage.tearDown({ uid: identity.uid, root });
    await context.unpackedImages.release(identity.uid);
    this.#prepared = undefined;
  }

  async remove(): Promise<void> {
    await this.release();
    const { context, identity } = this.#podContext;
    await context.directory.removePod(context.files, identity.uid);
  }
}
