/** Stores a database's log before it stops, because the node can read the buffer only while it runs. */
import { describeError } from "../../../env/log.ts";
import { databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import { hasArchiveArgs, hasContinuousBackupMark } from "../../../wherry_api/deploy/databases.ts";
import type { DeployContext } from "../context.ts";
import type { LiveObject } from "../plan/plan.ts";
import { containersOf, projectOf } from "../record/workloads.ts";
import { replicaCountsOf } from "../workload_status.ts";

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
