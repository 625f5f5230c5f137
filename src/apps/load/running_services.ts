/** Finds the services of a Compose project that exist in the cluster. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { objectName } from "../compose/project/names.ts";
import { LiveObjects } from "../model/record/live_objects.ts";
import { recordedServicesOf } from "../model/record/services.ts";
import type { ProjectRef } from "../model/settings/saved.ts";

/** Returns the services' object names, including those of stopped services. */
export async function deployedServiceNames(
  api: RestClient,
  { name: project, namespace }: ProjectRef,
): Promise<string[]> {
  const live = new LiveObjects(api);
  const labelSelector = `${composeProjectLabel}=${objectName(project)}`;
  await live.list([deploymentKind, daemonSetKind, jobKind].map((kind) => ({ kind, namespace, labelSelector })));
  return live.objects.flatMap((workload) => recordedServicesOf(workload, [])).map(({ name }) => name);
}
