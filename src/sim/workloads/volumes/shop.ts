/**
 * The manifests and files of "shop", the application in the randomized volume tests. Each volume has a state file,
 * which contains the volume's name and the sequence number of the last write.
 */
import type { VolumeTestCluster } from "./cluster.ts";
import type { Setup, VolumeName } from "./plan.ts";

export const namespace = "shop";
export const stateFile = "state";
export const excludedDirectory = "videos";
export const dumpPodName = "db-0";
export const claimNameOf = (volume: VolumeName): string => `${volume}-db-0`;

/** Identifies a state of the data by the sequence number of its last write, starting at 1. */
export type Version = number;
export const noData: Version = 0;
/** The value that `versionIn` returns for a state file from another volume or cluster. */
export const foreignData: Version = -1;

export const stateText = (volume: VolumeName, version: Version): string => `${volume} ${version}`;

export function versionIn(volume: VolumeName, text: string | undefined): Version {
  if (text === undefined) return noData;
  return Number(new RegExp(`^${volume} (\\d+)\\n?$`).exec(text)?.[1] ?? foreignData);
}

const toListJson = (items: readonly object[]) => JSON.stringify({ apiVersion: "v1", kind: "List", items });

/**
 * Returns three sets of manifests:
 * - `all`: the whole application.
 * - `workload`: only the workload.
 * - `base`: only the Namespace and the StorageClass, if one is needed.
 */
export function shopManifests(setup: Setup, { container, dumpCommand }: VolumeTestCluster) {
  const storageClassName = setup.storage === "local-path" ? setup.storage : `shop-${setup.storage}`;
  const storageClass = {
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name: storageClassName },
    provisioner: "replicated.wherry.io",
    volumeBindingMode: "WaitForFirstConsumer",
    parameters: { maxLoss: `${setup.maxLossSeconds}s`, ...(setup.storage === "failover" && { failoverAfter: "30s" }) },
  };
  const spec = { storageClassName, accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "64Mi" } } };
  const annotations = setup.hasExcludes ? { "wherry.io/backup-exclude": `/${excludedDirectory}` } : {};
  const claims = setup.volumes.map((volume) => ({
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { namespace, name: claimNameOf(volume), annotations },
    spec,
  }));
  const labels = { app: "db" };
  const isStatefulSet = setup.kind === "StatefulSet";
  const volumeMounts = setup.volumes.map((name) => ({ name, mountPath: `/${name}` }));
  const volumes = setup.volumes.map((name) => ({ name, persistentVolumeClaim: { claimName: claimNameOf(name) } }));
  const dump = setup.hasDump ? { "wherry.io/backup-dump-command": JSON.stringify(dumpCommand) } : {};
  const workload = {
    apiVersion: "apps/v1",
    kind: setup.kind,
    metadata: { namespace, name: "db" },
    spec: {
      replicas: 1,
      selector: { matchLabels: labels },
      template: {
        metadata: { labels, annotations: dump },
        spec: {
          terminationGracePeriodSeconds: 1,
          containers: [{ name: "db", ...container, volumeMounts }],
          ...(!isStatefulSet && { volumes }),
        },
      },
      ...(isStatefulSet
        ? { volumeClaimTemplates: setup.volumes.map((name) => ({ metadata: { name }, spec })) }
        : { strategy: { type: "Recreate" } }),
    },
  };
  const base = [
    { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } },
    ...(setup.storage === "local-path" ? [] : [storageClass]),
  ];
  return { all: toListJson([...base, ...claims, workload]), workload: toListJson([workload]), base: toListJson(base) };
}
