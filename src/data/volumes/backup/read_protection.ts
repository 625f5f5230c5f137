/**
 * Reads the workloads, namespaces and backup statuses. `wherry doctor` and the alerts use them to find data that is not
 * backed up.
 */
import type { Client } from "../../../client/client.ts";
import {
  type BackupObjects,
  itemStatusConfigMap,
  parseItemStatuses,
} from "../../../cluster/inventory/backup_status.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import type { Kind, KubeObject } from "../../../kinds/kind.ts";

/**
 * Reads the objects that are not in `alreadyRead`. If a read fails, for example because RBAC forbids it, the
 * corresponding field of the result is undefined.
 */
export async function readBackupObjects(client: Client, alreadyRead: BackupObjects = {}): Promise<BackupObjects> {
  const ignoreError = () => undefined;
  const list = <T extends KubeObject>(kind: Kind<T>) => client.list(kind).then(({ items }) => items, ignoreError);
  const [deployments, statefulSets, daemonSets, cronJobs, jobs, namespaces, itemStatuses] = await Promise.all([
    alreadyRead.deployments ?? list(deploymentKind),
    alreadyRead.statefulSets ?? list(statefulSetKind),
    alreadyRead.daemonSets ?? list(daemonSetKind),
    alreadyRead.cronJobs ?? list(cronJobKind),
    alreadyRead.jobs ?? list(jobKind),
    alreadyRead.namespaces ?? list(namespaceKind),
    client.get(configMapKind, itemStatusConfigMap).then(({ data }) => parseItemStatuses(data), ignoreError),
  ]);
  return { deployments, statefulSets, daemonSets, cronJobs, jobs, namespaces, itemStatuses };
}
