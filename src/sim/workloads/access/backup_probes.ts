/** The access matrix's changes of what is backed up. All are dry runs. */
import { archiveArgs, continuousBackupAnnotation } from "../../../wherry_api/deploy/databases.ts";
import type { ApiRequest } from "../../api_requests.ts";
import { type AccessCluster, appName, ownLocation } from "./cluster.ts";

const dump = "wherry.io/backup-dump-command";
const exclude = "wherry.io/backup-exclude";

/** Adds a database with continuous backups, and an exclusion on the app's volume. */
export async function backupProbes({ admin }: AccessCluster): Promise<[title: string, request: ApiRequest][]> {
  const core = `/api/v1/namespaces/${ownLocation.namespace}`;
  const claims = `${core}/persistentvolumeclaims`;
  const deployments = `/apis/apps/v1/namespaces/${ownLocation.namespace}/deployments`;
  const annotated = (annotations: object) => ({ metadata: { annotations } });
  const labels = { "compose.wherry.io/project": "data" };
  const spec = { containers: [{ name: "db", image: "postgres:17", args: ["postgres", ...archiveArgs] }] };
  const template = { metadata: { labels, annotations: { [dump]: "pg_dumpall" } }, spec };
  await admin.json("POST", deployments, {
    metadata: { name: "db", labels, annotations: { [continuousBackupAnnotation]: "true" } },
    spec: { replicas: 0, selector: { matchLabels: labels }, template },
  });
  await admin.json("PATCH", `${claims}/${appName}`, annotated({ [exclude]: "/cache" }));
  const patch = (path: string, body: object): ApiRequest => ({ method: "PATCH", path: `${path}?dryRun=All`, body });
  const create = (path: string, body: object): ApiRequest => ({ method: "POST", path: `${path}?dryRun=All`, body });
  const claim = `${claims}/${appName}`;
  const database = `${deployments}/db`;
  const excluded = { "wherry.io/backup": "false" };
  const newClaim = {
    metadata: { name: "new", annotations: excluded },
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
  };
  const settings = { "settings.json": '{"continuousBackup":"off"}' };
  return [
    ["Turn continuous backups off", patch(database, annotated({ [continuousBackupAnnotation]: null }))],
    [
      "Save that as the app's setting",
      create(`${core}/secrets`, { metadata: { name: "wherry-settings-data" }, stringData: settings }),
    ],
    ["Remove a dump command", patch(database, { spec: { template: annotated({ [dump]: null }) } })],
    ["Exclude a volume that has data", patch(claim, annotated(excluded))],
    ["Widen its exclusion", patch(claim, annotated({ [exclude]: "/cache, /uploads" }))],
    ["Narrow its exclusion", patch(claim, annotated({ [exclude]: "/cache/pages" }))],
    ["Exclude a new volume", create(claims, newClaim)],
  ];
}
