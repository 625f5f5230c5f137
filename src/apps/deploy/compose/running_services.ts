/**
 * Finds the services of a Compose project that exist in the cluster. A "guest" is a service that runs in another
 * service's pod. A guest is inactive if the current Compose profiles do not select it.
 */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { objectName } from "../../compose/names.ts";
import type { Reader } from "../read/input.ts";
import { LiveObjects } from "../record/live_objects.ts";
import { recordedServicesOf } from "../record/services.ts";
import { findEarlierChoices } from "./earlier_choices.ts";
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
 * Wraps `reader`, which cannot see the cluster, so that a deploy keeps the inactive guests that are already deployed
 * and the choices of earlier deploys. The project is read again if they make a difference. `namespace` is the namespace
 * that the user chose, if any.
 */
export function withRunningGuestsPreserved(api: RestClient, reader: Reader, namespace: string | undefined): Reader {
  return async (firstInput) => {
    let [input, read] = [firstInput, await reader(firstInput)];
    const { project: name, inactiveGuests = [] } = read;
    if (name === undefined) return read;
    const findProject = async () => ({ name, namespace: namespace || (await findProjectNamespace(api, name)) });
    const running =
      inactiveGuests.length === 0 ? [] : await deployedServiceNames(api, name, (await findProject()).namespace);
    if (inactiveGuests.some((guest) => running.includes(objectName(guest)))) {
      input = { ...input, running };
      read = await reader(input);
    }
    const converted = { objects: read.objects.map(({ object }) => object), services: read.services ?? [] };
    const earlier = await findEarlierChoices(api, findProject, converted);
    return earlier === undefined ? read : reader({ ...input, earlier });
  };
}
