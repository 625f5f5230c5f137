/**
 * Finds the services of a Compose project that exist in the cluster. A "guest" is a service that runs in another
 * service's pod. A guest is inactive if the current Compose profiles do not select it.
 */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { objectName } from "../../compose/names.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { Reader } from "../read/input.ts";
import { LiveObjects } from "../record/live_objects.ts";
import { recordedServicesOf } from "../record/services.ts";
import { findProjectNamespace } from "./project_namespace.ts";

/**
 * Returns the services' object names, including those of stopped services. `project` is the project name as the user
 * wrote it.
 */
export async function deployedServiceNames(api: RestClient, project: string, namespace: string): Promise<string[]> {
  const live = new LiveObjects(api);
  const labelSelector = `${composeProjectLabel}=${objectName(project)}`;
  await live.list([deploymentKind, daemonSetKind, jobKind].map((kind) => ({ kind, namespace, labelSelector })));
  return live.objects.flatMap((workload) => recordedServicesOf(workload, [])).map(({ name }) => name);
}

/**
 * Wraps `reader`, so that a deploy does not remove inactive guests that are already deployed. If the project has such
 * guests, it is read a second time with them enabled. `namespace` is the namespace that the user chose, if any.
 */
export function withRunningGuestsPreserved(api: RestClient, reader: Reader, namespace: string | undefined): Reader {
  return async (input) => {
    const firstRead = await reader(input);
    const { project, inactiveGuests = [] } = firstRead;
    if (project === undefined || inactiveGuests.length === 0) return firstRead;
    const deployedNames = await deployedServiceNames(
      api,
      project,
      namespace || (await findProjectNamespace(api, project)),
    );
    return inactiveGuests.some((name) => deployedNames.includes(objectName(name)))
      ? reader({ ...input, running: deployedNames })
      : firstRead;
  };
}
