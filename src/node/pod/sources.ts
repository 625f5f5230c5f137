/**
 * Reads a pod's "sources" on demand. These are the API objects that supply its environment variables and volume
 * content.
 */
import type { Client } from "../../client/client.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import type { Kind, KubeObject, Observed } from "../../kinds/kind.ts";
import { type EnvironmentSources, environmentReferences } from "../container/environment.ts";
import type { RegistryCredentials } from "../container/runtime.ts";
import { credentialsFor } from "../images/pull_secrets.ts";
import { isStaticPod } from "../static_pods/manifest.ts";
import { volumeReferences } from "../volumes/pod_volumes.ts";
import { ephemeralContainers } from "./actions.ts";
import { findObject, type ObjectCache } from "./object_cache.ts";

export interface SourcesOptions {
  readonly client: Client;
  readonly objectCache: ObjectCache;
  readonly nodeIp: string;
  readonly allocatable: EnvironmentSources["allocatable"];
}

/** The credentials for `image` in the pod's imagePullSecrets. Missing Secrets are skipped. */
export async function readPullCredentials(
  client: Client,
  pod: {
    readonly metadata: Pick<Observed<Pod>["metadata"], "namespace">;
    readonly spec: Pick<Observed<Pod>["spec"], "imagePullSecrets">;
  },
  image: string,
): Promise<readonly RegistryCredentials[]> {
  const names = (pod.spec.imagePullSecrets ?? []).flatMap(({ name }) => name ?? []);
  const found = await Promise.all(
    names.map((name) => findObject(client, secretKind, pod.metadata.namespace ?? "default", name)),
  );
  return credentialsFor(
    image,
    found.filter((secret) => secret !== undefined),
  );
}

/** Reads the objects for a pod's environment and volumes. Throws StatusError if the API is unavailable. */
export async function readSources(
  options: SourcesOptions,
  pod: Observed<Pod>,
  podIp: string,
  fetchTokens: (pod: Observed<Pod>) => Promise<EnvironmentSources["token"]>,
): Promise<EnvironmentSources> {
  const { client } = options;
  const namespace = pod.metadata.namespace ?? "default";
  const containers = [...(pod.spec.initContainers ?? []), ...pod.spec.containers, ...ephemeralContainers(pod)];
  const references = [volumeReferences(pod.spec.volumes ?? []), ...containers.map(environmentReferences)];
  let services: readonly Observed<Service>[] = [];
  const readServices = async () => {
    // Every pod gets the `kubernetes` Service's variables, regardless of `enableServiceLinks`.
    const [kubernetesService, namespaceServices] = await Promise.all([
      findObject(client, serviceKind, "default", "kubernetes"),
      pod.spec.enableServiceLinks === false ? undefined : client.list(serviceKind, { namespace }),
    ]);
    const others =
      namespaceServices?.items.filter(({ metadata }) => metadata.uid !== kubernetesService?.metadata.uid) ?? [];
    services = [...(kubernetesService ? [kubernetesService] : []), ...others];
  };
  const servicesRead = readServices().catch((error: unknown) => {
    // A static pod must start even if the API is unavailable.
    if (!isStaticPod(pod)) throw error;
  });
  const read: FindObject = (kind, objectNamespace, name) => options.objectCache.getFresh(kind, objectNamespace, name);
  const [sources] = await Promise.all([sourcesOf(options, read, pod, podIp, references, fetchTokens), servicesRead]);
  return { ...sources, services };
}

/** Like `readSources`, but only for the volumes of a running pod. The objects may come from the cache. */
export async function readVolumeSources(
  options: SourcesOptions,
  pod: Observed<Pod>,
  podIp: string,
  fetchTokens: (pod: Observed<Pod>) => Promise<EnvironmentSources["token"]>,
): Promise<EnvironmentSources> {
  const references = [volumeReferences(pod.spec.volumes ?? [])];
  const read: FindObject = (kind, namespace, name) => options.objectCache.getCached(kind, namespace, name);
  return { ...(await sourcesOf(options, read, pod, podIp, references, fetchTokens)), services: [] };
}

type FindObject = <T extends KubeObject>(
  kind: Kind<T>,
  namespace: string,
  name: string,
) => Promise<Observed<T> | undefined>;

async function sourcesOf(
  { nodeIp, allocatable }: SourcesOptions,
  find: FindObject,
  pod: Observed<Pod>,
  podIp: string,
  references: readonly { readonly configMaps: readonly string[]; readonly secrets: readonly string[] }[],
  fetchTokens: (pod: Observed<Pod>) => Promise<EnvironmentSources["token"]>,
): Promise<Omit<EnvironmentSources, "services">> {
  const namespace = pod.metadata.namespace ?? "default";
  const configMaps = new Map<string, Observed<ConfigMap>>();
  const secrets = new Map<string, Observed<Secret>>();
  const [token] = await Promise.all([
    fetchTokens(pod),
    ...[...new Set(references.flatMap((one) => one.configMaps))].map(async (name) => {
      const found = await find(configMapKind, namespace, name);
      if (found) configMaps.set(name, found);
    }),
    ...[...new Set(references.flatMap((one) => one.secrets))].map(async (name) => {
      const found = await find(secretKind, namespace, name);
      if (found) secrets.set(name, found);
    }),
  ]);
  return {
    pod,
    configMap: (name) => configMaps.get(name),
    secret: (name) => secrets.get(name),
    token,
    podIp,
    nodeIp,
    allocatable,
  };
}
