/** Computes the content of a pod's volumes (pure functions), and creates the volumes in the pod's directory. */

import type { ConfigMap } from "../../kinds/core/config_map.ts";
import type { Volume } from "../../kinds/core/pod/volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import {
  type AnyContainer,
  ConfigError,
  type EnvironmentSources,
  expandStrict,
  resolveFieldRef,
  resolveResourceFieldRef,
} from "../container/environment.ts";
import type { Mount } from "../container/runtime.ts";
import type { PodFile } from "../host.ts";
import { ephemeralContainers } from "../pod/actions.ts";
import { type HostPathContext, prepareHostPath } from "./host_path.ts";
import { hugePagesOfMedium } from "./huge_pages.ts";
import type { MountedStorage } from "./pod_storage.ts";
import { VolumeError } from "./volume_error.ts";

export type AnyVolume = DeepReadonly<Volume>;

/**
 * Returns the volumes that at least one container uses. Unused volumes are not set up, so they cannot block the pod.
 */
export function mountedVolumes(pod: Observed<Pod>): AnyVolume[] {
  const containers = [...pod.spec.containers, ...(pod.spec.initContainers ?? []), ...ephemeralContainers(pod)];
  const used = new Set(
    containers.flatMap(({ volumeMounts = [], volumeDevices = [] }) =>
      [...volumeMounts, ...volumeDevices].map(({ name }) => name),
    ),
  );
  return (pod.spec.volumes ?? []).filter(({ name }) => used.has(name));
}

export function imageVolumesOf(pod: Observed<Pod>, { volumeMounts = [] }: AnyContainer): AnyVolume[] {
  return (pod.spec.volumes ?? []).filter(({ name, image }) => image && volumeMounts.some((it) => it.name === name));
}

/** Whether the volume's content comes from the API, and so may change while containers read it. */
export function hasContentFromApi({ configMap, secret, downwardAPI, projected }: AnyVolume): boolean {
  return (configMap ?? secret ?? downwardAPI ?? projected) !== undefined;
}

/** Returns the names of the ConfigMaps and Secrets that the volumes refer to. */
export function volumeReferences(volumes: readonly AnyVolume[]): { configMaps: string[]; secrets: string[] } {
  const configMaps = new Set<string>();
  const secrets = new Set<string>();
  for (const volume of volumes) {
    if (volume.configMap?.name) configMaps.add(volume.configMap.name);
    if (volume.secret?.secretName) secrets.add(volume.secret.secretName);
    for (const source of volume.projected?.sources ?? []) {
      if (source.configMap?.name) configMaps.add(source.configMap.name);
      if (source.secret?.name) secrets.add(source.secret.name);
    }
  }
  return { configMaps: [...configMaps], secrets: [...secrets] };
}

/** Identifies one source of a projected volume within its pod. */
export const sourceKey = (volume: string, index: number): string => `${volume}/${index}`;

const missingConfigKeyMessage = "configmap references non-existent config key";
const missingSecretKeyMessage = "references non-existent secret key";

type Items = DeepReadonly<{ key: string; path: string; mode?: number | undefined }[]> | undefined;

const encoder = new TextEncoder();
const fromBase64 = (text: string) => new Uint8Array(Buffer.from(text, "base64"));

function selectKeyFiles(
  content: ReadonlyMap<string, Uint8Array>,
  items: Items,
  mode: number,
  optional: boolean | undefined,
  missingKeyMessage: string,
  volume: string,
): PodFile[] {
  if (items === undefined || items.length === 0)
    return [...content].map(([path, bytes]) => ({ path, content: bytes, mode }));
  return items.flatMap((item) => {
    const bytes = content.get(item.key);
    if (bytes !== undefined) return [{ path: item.path, content: bytes, mode: item.mode ?? mode }];
    if (optional) return [];
    throw new VolumeError(volume, `${missingKeyMessage}: ${item.key}`);
  });
}

function configMapContent(object: Observed<ConfigMap> | undefined): ReadonlyMap<string, Uint8Array> {
  return new Map([
    ...Object.entries(object?.data ?? {}).map(([key, text]): [string, Uint8Array] => [key, encoder.encode(text)]),
    ...Object.entries(object?.binaryData ?? {}).map(([key, text]): [string, Uint8Array] => [key, fromBase64(text)]),
  ]);
}

function secretContent(object: Observed<Secret> | undefined): ReadonlyMap<string, Uint8Array> {
  return new Map(
    Object.entries(object?.data ?? {}).map(([key, text]): [string, Uint8Array] => [key, fromBase64(text)]),
  );
}

type DownwardItems = NonNullable<NonNullable<AnyVolume["downwardAPI"]>["items"]>;

function downwardFiles(
  items: DownwardItems | undefined,
  mode: number,
  sources: EnvironmentSources,
  volume: string,
): PodFile[] {
  return (items ?? []).map((item) => {
    let text = "";
    if (item.fieldRef) text = resolveFieldRef(sources.pod, item.fieldRef.fieldPath, sources);
    else if (item.resourceFieldRef) {
      const { containerName, resource, divisor } = item.resourceFieldRef;
      const container = [...sources.pod.spec.containers, ...(sources.pod.spec.initContainers ?? [])].find(
        ({ name }) => name === containerName,
      );
      if (!container) throw new VolumeError(volume, `container ${containerName ?? ""} not found`);
      text = resolveResourceFieldRef(container, resource, divisor, sources.allocatable);
    }
    return { path: item.path, content: encoder.encode(text), mode: item.mode ?? mode };
  });
}

/** Collects the files of all sources. Throws one VolumeError that lists all their problems. */
function collectFiles<Source>(
  volume: string,
  sources: readonly Source[],
  filesOf: (source: Source, index: number) => PodFile[],
): PodFile[] {
  const problems: string[] = [];
  const files = sources.flatMap((source, index) => {
    try {
      return filesOf(source, index);
    } catch (error) {
      if (!(error instanceof VolumeError)) throw error;
      problems.push(error.problem);
      return [];
    }
  });
  const [first] = problems;
  if (first === undefined) return files;
  throw new VolumeError(volume, problems.length === 1 ? first : `[${problems.join(", ")}]`);
}

/**
 * Returns the files of a volume whose content comes from the API, or undefined for other volume types. Throws
 * VolumeError if a source is missing.
 */
export function volumeFiles(volume: AnyVolume, sources: EnvironmentSources): PodFile[] | undefined {
  const files = contentOf(volume, sources);
  // Make every file readable by the fsGroup, even if its mode allows only the owner.
  return fsGroupOf(sources.pod) === undefined ? files : files?.map((file) => ({ ...file, mode: file.mode | 0o440 }));
}

function contentOf(volume: AnyVolume, sources: EnvironmentSources): PodFile[] | undefined {
  const { namespace = "default" } = sources.pod.metadata;
  const readConfigMap = (name: string | undefined, optional: boolean | undefined) => {
    const found = sources.configMap(name ?? "");
    if (!found && !optional) throw new VolumeError(volume.name, `configmap "${name}" not found`);
    return configMapContent(found);
  };
  const readSecret = (name: string | undefined, optional: boolean | undefined) => {
    const found = sources.secret(name ?? "");
    if (!found && !optional) throw new VolumeError(volume.name, `secret "${name}" not found`);
    return secretContent(found);
  };
  if (volume.configMap) {
    const { name, items, defaultMode = 0o644, optional } = volume.configMap;
    return selectKeyFiles(
      readConfigMap(name, optional),
      items,
      defaultMode,
      optional,
      missingConfigKeyMessage,
      volume.name,
    );
  }
  if (volume.secret) {
    const { secretName, items, defaultMode = 0o644, optional } = volume.secret;
    return selectKeyFiles(
      readSecret(secretName, optional),
      items,
      defaultMode,
      optional,
      missingSecretKeyMessage,
      volume.name,
    );
  }
  if (volume.downwardAPI)
    return downwardFiles(volume.downwardAPI.items, volume.downwardAPI.defaultMode ?? 0o644, sources, volume.name);
  if (volume.projected) {
    const mode = volume.projected.defaultMode ?? 0o644;
    return collectFiles(volume.name, volume.projected.sources ?? [], (source, index) => {
      const { configMap, secret, downwardAPI, serviceAccountToken } = source;
      if (configMap)
        return selectKeyFiles(
          readConfigMap(configMap.name, configMap.optional),
          configMap.items,
          mode,
          configMap.optional,
          missingConfigKeyMessage,
          volume.name,
        );
      if (secret)
        return selectKeyFiles(
          readSecret(secret.name, secret.optional),
          secret.items,
          mode,
          secret.optional,
          missingSecretKeyMessage,
          volume.name,
        );
      if (downwardAPI) return downwardFiles(downwardAPI.items, mode, sources, volume.name);
      if (serviceAccountToken)
        return [credentialFile(sources.pod, serviceAccountToken.path, sources.token(serviceAccountToken), mode)];
      const certificates = sources.certificates?.get(sourceKey(volume.name, index));
      if (certificates !== undefined) {
        if ("problem" in certificates) throw new VolumeError(volume.name, certificates.problem);
        return certificates.files.map(({ path, text }) => credentialFile(sources.pod, path, text, mode));
      }
      const kind = Object.keys(source)[0] ?? "empty";
      throw new VolumeError(volume.name, `projected source ${kind} is not supported yet (namespace ${namespace})`);
    });
  }
  return undefined;
}

/** Builds a file for a token or key. If the pod's user or fsGroup is known, other users are denied access. */
function credentialFile(pod: Observed<Pod>, path: string, text: string, mode: number): PodFile {
  const owner = commonUserOf(pod);
  const hasOwnerOrGroup = owner !== undefined || fsGroupOf(pod) !== undefined;
  return {
    path,
    content: encoder.encode(text),
    mode: hasOwnerOrGroup ? 0o600 : mode,
    ...(owner === undefined ? {} : { owner }),
  };
}

/**
 * The UID that all containers run as. Undefined if their UIDs differ, or if a container takes its user from the image.
 */
function commonUserOf({ spec }: Observed<Pod>): number | undefined {
  const containers = [...(spec.initContainers ?? []), ...spec.containers];
  const users = containers.map(({ securityContext }) => securityContext?.runAsUser ?? spec.securityContext?.runAsUser);
  const [first] = users;
  return first === undefined || users.some((user) => user !== first) ? undefined : Number(first);
}

/** The pod's fsGroup, which owns its volumes. */
export function fsGroupOf({ spec }: Observed<Pod>): number | undefined {
  const group = spec.securityContext?.fsGroup;
  return group === undefined ? undefined : Number(group);
}

/**
 * The size of a memory-backed emptyDir: the smallest of its `sizeLimit`, the pod's memory limit and the node's
 * allocatable memory.
 */
function tmpfsSizeBytes({ pod, allocatable }: EnvironmentSources, sizeLimit: string | undefined): number {
  const limits = pod.spec.containers.map(({ resources }) => resources?.limits?.memory);
  const bytes = (text: string | undefined) => integerValue(parseQuantity(text ?? "0"));
  const isLimited = limits.every((limit) => limit !== undefined);
  const bounds = [bytes(sizeLimit), isLimited ? limits.reduce((sum, limit) => sum + bytes(limit), 0) : 0];
  return Math.min(allocatable.memoryBytes, ...bounds.filter((size) => size > 0));
}

/** Creates or updates the volume, and returns the host path that containers mount. Throws VolumeError on failure. */
export async function setUpVolume(
  context: HostPathContext,
  podDirectory: string,
  volume: AnyVolume,
  sources: EnvironmentSources,
): Promise<string> {
  const { files } = context;
  const group = fsGroupOf(sources.pod);
  try {
    if (volume.hostPath) return await prepareHostPath(context, volume.name, volume.hostPath);
    if (volume.emptyDir) {
      const path = `${podDirectory}/volumes/kubernetes.io~empty-dir/${volume.name}`;
      const { medium, sizeLimit } = volume.emptyDir;
      const hugePages = medium?.startsWith("HugePages") ? hugePagesOfMedium(sources.pod.spec, medium) : undefined;
      if (medium && medium !== "Memory" && hugePages === undefined)
        throw new VolumeError(
          volume.name,
          `unknown storage medium "${medium}": use "Memory" or "HugePages", or omit it`,
        );
      const mode = medium === "Memory" ? 0o1777 : 0o777;
      await files.makeDirectory(path, group === undefined ? mode : mode | 0o2000, group);
      if (medium === "Memory") await files.mountTmpfs(path, tmpfsSizeBytes(sources, sizeLimit));
      if (hugePages !== undefined) {
        const sizeBytes = Math.min(
          hugePages.limitBytes,
          integerValue(parseQuantity(sizeLimit ?? "0")) || hugePages.limitBytes,
        );
        await files.mountHugePages(path, hugePages.pageBytes, sizeBytes);
      }
      return path;
    }
    const content = volumeFiles(volume, sources);
    if (content !== undefined) {
      for (const { path } of content)
        if (path.startsWith("/") || path.split("/").includes(".."))
          throw new VolumeError(volume.name, `the path "${path}" is outside the volume`);
      // If a version before 0.6.0 started the pod, its containers still mount the volume's old location.
      const legacyPath = `${podDirectory}/volumes/kubernetes.io~projected/${volume.name}`;
      const usesLegacyPath = (await files.kindOf(legacyPath)) !== undefined;
      const path = usesLegacyPath
        ? legacyPath
        : `${context.kubeletRoot.tmpfsDirectoryOf(sources.pod.metadata.uid)}/${volume.name}`;
      // Use the directory modes that pods see on Kubernetes. There, a ConfigMap volume is a directory on disk with mode
      // 0777, and the other types are tmpfs mounts with mode 1777. These permissive modes are safe, because containers
      // mount the volumes read-only.
      const mode = volume.configMap === undefined ? 0o1777 : 0o777;
      await files.writeDirectory(path, content, group === undefined ? mode : mode | 0o2000, group);
      return path;
    }
  } catch (error) {
    if (error instanceof VolumeError) throw error;
    if (error instanceof ConfigError) throw new VolumeError(volume.name, error.message, error);
    throw new VolumeError(volume.name, error instanceof Error ? error.message : String(error), error);
  }
  const kind = Object.keys(volume).find((key) => key !== "name") ?? "empty";
  throw new VolumeError(volume.name, `volumes of type ${kind} are not supported yet`);
}

export interface VolumeMount extends Mount {
  /**
   * A path relative to `hostPath`. It must be resolved safely, because containers may have created symlinks in the
   * volume.
   */
  readonly subPath?: string;
}

type MountSpec = NonNullable<AnyContainer["volumeMounts"]>[number];

export function wantsRecursiveReadOnly({ recursiveReadOnly }: MountSpec): boolean {
  return recursiveReadOnly === "Enabled" || recursiveReadOnly === "IfPossible";
}

/**
 * Whether to make the mount recursively read-only. Throws ConfigError if the setting is invalid, or is required but not
 * supported.
 */
function isRecursivelyReadOnly(mount: MountSpec, isSupported: boolean): boolean {
  if (!wantsRecursiveReadOnly(mount)) return false;
  const messagePrefix = `volume "${mount.name}" requested recursive read-only mode`;
  if (!mount.readOnly) throw new ConfigError(`${messagePrefix}, but it is not read-only`);
  if ((mount.mountPropagation ?? "None") !== "None")
    throw new ConfigError(`${messagePrefix}, but its mountPropagation is not "None"`);
  if (isSupported || mount.recursiveReadOnly === "IfPossible") return isSupported;
  throw new ConfigError(
    `${messagePrefix}, but it is not supported by the runtime: it needs Docker 25, runc 1.1 and Linux 5.12 or later. ` +
      "Upgrade the node, or use recursiveReadOnly: IfPossible",
  );
}

/** Computes a container's mounts from its `volumeMounts`. Throws ConfigError if one is invalid. */
export function volumeMounts(
  pod: Observed<Pod>,
  container: AnyContainer,
  volumeStorage: ReadonlyMap<string, MountedStorage>,
  env: readonly { readonly name: string; readonly value: string }[],
  supportsRecursiveReadOnly = false,
): VolumeMount[] {
  const variables = new Map(env.map(({ name, value }) => [name, value]));
  return (container.volumeMounts ?? []).map((mount) => {
    const storage = volumeStorage.get(mount.name);
    const volume = (pod.spec.volumes ?? []).find(({ name }) => name === mount.name);
    if (storage === undefined || volume === undefined)
      throw new ConfigError(`cannot find volume "${mount.name}" to mount into container "${container.name}"`);
    const base = storage.path;
    const subPath = mount.subPathExpr === undefined ? mount.subPath : expandStrict(mount.subPathExpr, variables);
    if (subPath?.split("/").includes("..") || subPath?.startsWith("/"))
      throw new ConfigError(`subPath "${subPath}" of the volume "${mount.name}" is outside the volume`);
    const fromApi = hasContentFromApi(volume);
    const propagation =
      mount.mountPropagation === "HostToContainer"
        ? "rslave"
        : mount.mountPropagation === "Bidirectional"
          ? "rshared"
          : undefined;
    return {
      ...(subPath && !fromApi ? { hostPath: base, subPath } : { hostPath: subPath ? `${base}/${subPath}` : base }),
      containerPath: mount.mountPath.startsWith("/") ? mount.mountPath : `/${mount.mountPath}`,
      // Volumes with content from the API are always read-only.
      readOnly: (mount.readOnly ?? false) || storage.readOnly || fromApi,
      ...(isRecursivelyReadOnly(mount, supportsRecursiveReadOnly) ? { recursiveReadOnly: true } : {}),
      ...(propagation === undefined ? {} : { propagation }),
    };
  });
}

/**
 * Computes a container's devices from its `volumeDevices` (Block volumes). Throws ConfigError if a volume is missing.
 */
export function volumeDevices(
  container: AnyContainer,
  volumeStorage: ReadonlyMap<string, MountedStorage>,
): { readonly hostPath: string; readonly containerPath: string }[] {
  return (container.volumeDevices ?? []).map(({ name, devicePath }) => {
    const storage = volumeStorage.get(name);
    if (storage === undefined)
      throw new ConfigError(`cannot find volume "${name}" to map into container "${container.name}"`);
    return { hostPath: storage.path, containerPath: devicePath };
  });
}
