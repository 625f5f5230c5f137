/** Stores a database's log before it stops, because the node can read the buffer only while it runs. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { describeError } from "../../../env/log.ts";
import { databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import { hasArchiveArgs, hasContinuousBackupMark } from "../../../wherry_api/deploy/databases.ts";
import { unprotectedNote } from "../../../wherry_api/storage/continuous_backup.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { replicaCountsOf } from "../../model/objects/workload_status.ts";
import { containersOf, projectOf } from "../../model/objects/workloads.ts";
import { newVolumePath } from "../../model/record/database_container.ts";

/** Does nothing for any other object. A failure is only a note, so that it never prevents a stop. */
export async function flushLog(context: DeployContext, workload: LiveObject): Promise<void> {
  const { namespace = "", object } = workload;
  if (!hasContinuousBackupMark(object) || replicaCountsOf(object).available === 0) return;
  const service = containersOf(object).find(hasArchiveArgs)?.name ?? workload.name;
  const request = databaseRequest("flush", { namespace, app: projectOf(workload) ?? "", service });
  await context.api.json(request).catch((error: unknown) => {
    const text = `the last writes of ${service} may not be in its continuous backup: ${describeError(error)}`;
    return context.report({ type: "note", code: "LogNotFlushed", text });
  });
}

/** Flushes and warns if `next` starts the database on other data, as a rollback across an upgrade does. */
export async function flushBeforeOtherData(context: DeployContext, live: LiveObject, next: AnyObject): Promise<void> {
  if (!hasContinuousBackupMark(live.object) || storageOf(live.object).isSubsetOf(storageOf(next))) return;
  await flushLog(context, live);
  if (!hasContinuousBackupMark(next)) return;
  const text = `${live.name} starts on other data. ${unprotectedNote}`;
  await context.report({ type: "note", code: "NewWritesUnprotected", text });
}

/** The claims, and those host paths that are mounted where the image keeps its data. */
function storageOf(workload: AnyObject): Set<string> {
  const mounts = containersOf(workload).flatMap(({ volumeMounts = [] }) => volumeMounts);
  const sources = (podTemplateOf(workload)?.spec.volumes ?? []).flatMap(({ name, persistentVolumeClaim, hostPath }) => {
    const isData = mounts.some((mount) => mount.name === name && isWithin(mount.mountPath, newVolumePath));
    return persistentVolumeClaim?.claimName ?? (isData ? hostPath?.path : undefined) ?? [];
  });
  return new Set(sources);
}
