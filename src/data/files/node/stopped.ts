/** Asks the API whether the service that a container belonged to is stopped. */
import type { Client } from "../../../client/client.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { isForbidden, isNotFound } from "../../../kinds/meta/status_error.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { stoppedKey } from "../../../wherry_api/deploy/compose_label.ts";
import type { Origin } from "./records.ts";

const unlessMissing = (error: unknown) => (isNotFound(error) || isForbidden(error) ? undefined : Promise.reject(error));

/** False if the service is removed, also if a later one has its name. */
export async function isStoppedService(client: Client, origin: Origin): Promise<boolean> {
  const name = { namespace: origin.namespace, name: origin.workload ?? origin.service };
  const deployment = await client.get(deploymentKind, name).catch(unlessMissing);
  const workload = deployment ?? (await client.get(daemonSetKind, name).catch(unlessMissing));
  if (workload === undefined || (timeMs(workload.metadata.creationTimestamp) ?? 0) > origin.createdMs) return false;
  return deployment?.spec.replicas === 0 || workload.spec.template.spec?.nodeSelector?.[stoppedKey] !== undefined;
}
