import { useMemo } from "preact/hooks";
import { recordKey, recordLabel, releasesKey } from "../../apps/model/record/keys.ts";
import type { DeploymentRecord } from "../../apps/model/record/record.ts";
import { appliedReleases, parseReleases } from "../../apps/model/releases/release.ts";
import type { Source } from "../../apps/sources/definition/source.ts";
import { sourcesPath } from "../../apps/sources/definition/sources_path.ts";
import type { Cluster } from "./cluster.ts";
import { useLiveObjects, usePolled } from "./hooks.ts";
import type { LiveObject } from "./live_objects.ts";
import { type OriginCandidates, originOf, parseRecord } from "./model/origins.ts";
import { pathOf } from "./model/paths.ts";
import { projectsOf } from "./model/projects.ts";

type RecordConfigMap = LiveObject & { readonly data?: Readonly<Record<string, string>> };

export const useRecordConfigMaps = (namespace: string | undefined) =>
  useLiveObjects<RecordConfigMap>(`${pathOf("v1", "configmaps", namespace)}?labelSelector=${recordLabel}`);

/**
 * Loads the lists that show where apps came from: the Git sources and the deployment records. A deployment record is a
 * ConfigMap that lists the objects that a deploy applied. Each list is empty if the user may not read it.
 */
export function useOrigins(namespace: string | undefined): OriginCandidates & { readonly loaded: boolean } {
  const sources = usePolled<{ readonly items: readonly Source[] }>(sourcesPath, 5000);
  const recordConfigMaps = useRecordConfigMaps(namespace);
  const records = useMemo(
    () => recordConfigMaps.items.flatMap(({ data }) => parseRecord(data?.[recordKey])),
    [recordConfigMaps.items],
  );
  const loaded =
    (sources.value ?? sources.failure) !== undefined &&
    (recordConfigMaps.loaded || recordConfigMaps.failure !== undefined);
  return { sources: sources.value?.items ?? [], records, loaded };
}

const workloadKinds = ["Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"];

/** The deleted apps that a release can bring back. Undefined while loading. */
export function useDeletedApps(namespace: string | undefined, cluster: Cluster): DeploymentRecord[] | undefined {
  const { items, loaded, failure } = useRecordConfigMaps(namespace);
  if (!cluster.loaded || !(loaded || failure)) return undefined;
  const projects = new Set(projectsOf(cluster.apps).map(({ key }) => key));
  const isRunning = (record: DeploymentRecord) =>
    projects.has(`${record.id.namespace}/${record.id.name}`) ||
    cluster.apps.some((app) => originOf({ sources: [], records: [record] }, app).record);
  return (cluster.failure ? [] : items).flatMap(({ metadata, data }) =>
    parseRecord(data?.[recordKey])
      .map((record) => ({ ...record, id: { ...record.id, namespace: metadata.namespace ?? "" } }))
      // Manifests may never have had a workload.
      .filter(({ id, objects }) => id.type === "compose" || objects.some(({ kind }) => workloadKinds.includes(kind)))
      .filter((record) => !isRunning(record) && appliedReleases(parseReleases(data?.[releasesKey])).length > 0),
  );
}
