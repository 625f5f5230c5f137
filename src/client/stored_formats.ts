/**
 * Guards stored data formats that older releases would mishandle. Call `markFormatInUse` before storing such data. That
 * function checks that every node supports the format, and records the format in a ConfigMap. From then on, no node can
 * be downgraded to a release that lacks the format.
 */

import { type ConfigMap, configMapKind } from "../kinds/core/config_map.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { isNotFound, StatusError } from "../kinds/meta/status_error.ts";
import { isOlderRelease, wherryVersionFromKubeletVersion } from "../lib/version.ts";
import type { Client } from "./client.ts";
import { retryOnConflict } from "./retry_on_conflict.ts";

/** The first release that understands each format. The names are stored, and appear in messages. */
export const storedFormats = {
  /**
   * A hold keeps pods from using a volume while its data is replaced. An older kubelet would ignore the hold and start
   * the pod.
   */
  "volume-holds": "0.2.0",
  /**
   * Volumes with copies on several nodes. An older leader would not replicate them or fail them over, and an older
   * kubelet cannot mount them.
   */
  "replicated-volumes": "0.2.0",
  /**
   * Join tokens that are valid for only one node role. An older server would ignore the role, and give the CA key to
   * anyone with the token.
   */
  "role-bound-tokens": "0.2.0",
  /** Agents are nodes that run no API server. An older server rejects them, and an older leader cannot reach them. */
  agents: "0.2.0",
  /** An older node would run a fork without isolating it, and an older server would admit anything into it. */
  forks: "0.3.0",
  /** An older server would admit anything into an app with limits, and an older node would let it reach other apps. */
  "app-limits": "0.5.0",
  /** An older proxy would not wait for the standby, and an older leader would promote a copy that lacks writes. */
  "sync-writes": "0.5.0",
  /** An older node would let visitors reach an app whose database is being upgraded or replaced. */
  "closed-services": "0.5.0",
  /** An older node would serve a port to every host, although its Service has it only for 127.0.0.1. */
  "local-ports": "0.7.0",
  /** An older server would not dial the relay, so visitors from outside would lose the sites. */
  relay: "0.7.0",
} as const;

export const formatsConfigMap = { namespace: "kube-system", name: "wherry-stored-formats" } as const;
/**
 * This annotation is set on the ConfigMap only during an upgrade. Its value is the oldest version that a node could end
 * up running, for example after a rollback.
 */
const pinAnnotation = "wherry.io/upgrade-oldest-version";

export interface VersionRequirement {
  readonly release: string;
  readonly format: string;
}

const tooOldError = (message: string) => new StatusError(409, "VersionTooOld", message);

/**
 * Records that the format is in use. Throws a 409 error if a node's version is too old for the format, or if an upgrade
 * in progress could leave a node on such a version. A dry run only checks.
 */
export async function markFormatInUse(
  client: Client,
  format: keyof typeof storedFormats,
  { isDryRun = false } = {},
): Promise<void> {
  const release = storedFormats[format];
  const problem = `cannot use ${format} until every node runs Wherry ${release} or later`;
  await updateFormatsConfigMap(client, async (stored) => {
    for (const { metadata, status } of (await client.listAll(nodeKind)).items) {
      const version = wherryVersionFromKubeletVersion(status.nodeInfo?.kubeletVersion);
      if (version !== undefined && isOlderRelease(version, release))
        throw tooOldError(`${problem}: node "${metadata.name}" runs ${version}. Upgrade that node, or remove it`);
    }
    if (stored.data?.[format] !== undefined) return undefined;
    const pinnedVersion = stored.metadata?.annotations?.[pinAnnotation];
    if (pinnedVersion !== undefined && isOlderRelease(pinnedVersion, release))
      throw tooOldError(
        `${problem}: an upgrade from or to ${pinnedVersion} is in progress. Try again when it has finished`,
      );
    return isDryRun ? undefined : { ...stored, data: { ...stored.data, [format]: release } };
  });
}

/** Records that no data of the format is left, so that older releases can run again. */
export function releaseFormat(client: Client, format: keyof typeof storedFormats): Promise<void> {
  return updateFormatsConfigMap(client, async (stored) => {
    const { [format]: release, ...data } = stored.data ?? {};
    return release === undefined ? undefined : { ...stored, data };
  });
}

/**
 * Returns the minimum release that supports all formats in use, or undefined if none is in use. The ConfigMap stores
 * the minimum release with each format, so this works even for formats that were added by a newer Wherry.
 */
export async function requiredRelease(client: Client): Promise<VersionRequirement | undefined> {
  return requirementOf(await readFormatsConfigMap(client));
}

/** Throws a 409 error if a node running `version` would not support the cluster's data. */
export async function checkVersionSupportsFormats(client: Client, version: string): Promise<void> {
  rejectIfTooOld(await readFormatsConfigMap(client), version);
}

/**
 * Checks that `version` supports the cluster's data, and then makes `markFormatInUse` reject formats that `version`
 * does not support, until `unpinFormats` is called. A concurrent `markFormatInUse` cannot slip past the pin: both
 * functions write the same ConfigMap, so the second write gets a conflict and repeats its check.
 */
export function pinFormats(client: Client, version: string): Promise<void> {
  return updateFormatsConfigMap(client, async (stored) => {
    rejectIfTooOld(stored, version);
    const annotations = stored.metadata?.annotations;
    if (annotations?.[pinAnnotation] === version) return undefined;
    return { ...stored, metadata: { ...stored.metadata, annotations: { ...annotations, [pinAnnotation]: version } } };
  });
}

export function unpinFormats(client: Client): Promise<void> {
  return updateFormatsConfigMap(client, async (stored) => {
    const { [pinAnnotation]: pinnedVersion, ...annotations } = stored.metadata?.annotations ?? {};
    return pinnedVersion === undefined ? undefined : { ...stored, metadata: { ...stored.metadata, annotations } };
  });
}

function requirementOf({ data }: ConfigMap): VersionRequirement | undefined {
  let newest: VersionRequirement | undefined;
  for (const [format, release] of Object.entries(data ?? {}))
    if (newest === undefined || isOlderRelease(newest.release, release)) newest = { format, release };
  return newest;
}

function rejectIfTooOld(stored: ConfigMap, version: string): void {
  const requirement = requirementOf(stored);
  if (requirement === undefined || !isOlderRelease(version, requirement.release)) return;
  // The relay is the one format that a cluster can stop using.
  const { relay: _relay, ...permanent } = stored.data ?? {};
  const blocking = requirementOf({ data: permanent });
  if (blocking === undefined || !isOlderRelease(version, blocking.release))
    throw tooOldError(
      `Wherry ${version} is too old for this cluster: it cannot use the relay, which requires ${requirement.release} ` +
        "or later, so visitors from outside would lose your sites. To accept that, first run: wherry relay remove",
    );
  throw tooOldError(
    `Wherry ${version} is too old for this cluster: the cluster has used ${blocking.format}, which requires ` +
      `${blocking.release} or later. To run the older version, restore a backup that it wrote`,
  );
}

async function readFormatsConfigMap(client: Client): Promise<ConfigMap> {
  try {
    // Safe cast: callers copy the object before changing it.
    return (await client.get(configMapKind, formatsConfigMap)) as ConfigMap;
  } catch (error) {
    if (isNotFound(error)) return { metadata: { ...formatsConfigMap } };
    throw error;
  }
}

async function updateFormatsConfigMap(
  client: Client,
  edit: (stored: ConfigMap) => Promise<ConfigMap | undefined>,
): Promise<void> {
  await retryOnConflict(async () => {
    const edited = await edit(await readFormatsConfigMap(client));
    if (edited === undefined) return;
    const copy = structuredClone(edited);
    await (copy.metadata?.resourceVersion ? client.update(configMapKind, copy) : client.create(configMapKind, copy));
  });
}
