import { recordKey, releasesKey } from "../../../apps/model/record/keys.ts";
import type { DeploymentRecord } from "../../../apps/model/record/record.ts";
import { appliedReleases, parseReleases } from "../../../apps/model/releases/release.ts";
import type { Cluster } from "../cluster.ts";
import { Card } from "../components.tsx";
import { linkTo } from "../hooks.ts";
import { originOf, parseRecord } from "../model/origins.ts";
import { projectsOf } from "../model/projects.ts";
import { useRecordConfigMaps } from "../origins.ts";
import { strings } from "../strings.ts";
import type { ViewProps } from "../view_props.ts";

const { apps: texts } = strings;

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

export function DeletedApps({ namespace, cluster, filter }: ViewProps & { readonly filter: string }) {
  const deleted = useDeletedApps(namespace, cluster)?.filter(({ id }) => id.name.includes(filter));
  if (!deleted?.length) return null;
  return (
    <Card title={texts.deletedTitle}>
      <p class="quiet">{texts.deletedHint}</p>
      <div class="buttons">
        {deleted.map(({ id }) => (
          <a key={`${id.namespace}/${id.name}`} class="button" href={linkTo("project", id.namespace, id.name)}>
            {id.name} {id.name !== id.namespace && texts.inNamespace(id.namespace)}
          </a>
        ))}
      </div>
    </Card>
  );
}
