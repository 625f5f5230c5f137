/** Checks the RBAC permissions that deploying a Compose project needs but that server-side dry runs do not verify. */
import type { RestClient } from "../../client/rest/api_connection.ts";
import { anyObject } from "../../client/rest/object.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { podKind } from "../../kinds/core/pod.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isRecord } from "../../lib/record.ts";
import { dependsOnAnnotation } from "../compose/service/context.ts";
import { missingPermissionMessage } from "../model/api/failure_text.ts";
import { type Manifest, podSpecOf } from "../model/objects/manifest.ts";
import { isComposeWorkloadKind } from "../model/objects/workloads.ts";

export type Permission = readonly [verb: string, kind: AnyKind, namespace: string | undefined];

/** Returns the permissions needed to wait for `depends_on` services and to check that the containers start. */
export function permissionsToMonitorStartup(manifests: readonly Manifest[]): Permission[] {
  const hasDependencies = manifests.some(({ object }) => object.metadata?.annotations?.[dependsOnAnnotation]);
  return manifests
    .filter(({ kind }) => isComposeWorkloadKind(kind))
    .flatMap(({ kind, namespace, object }): Permission[] => {
      const hasHostPorts = podSpecOf(object)?.containers.some(({ ports }) => ports?.some(({ hostPort }) => hostPort));
      const kindsNeedingList = [
        podKind,
        ...(kind === deploymentKind ? [replicaSetKind] : []),
        ...(hasHostPorts ? [eventKind] : []),
      ];
      const watchPermissions: Permission[] = hasDependencies ? [["watch", kind, namespace]] : [];
      return [...kindsNeedingList.map((one): Permission => ["list", one, namespace]), ...watchPermissions];
    });
}

/** Returns an error message for each of the permissions that the user lacks. */
export async function describeMissingPermissions(
  api: RestClient,
  permissions: readonly Permission[],
): Promise<string[]> {
  const check = async ([verb, { group, plural }, namespace]: Permission) => {
    const spec = { resourceAttributes: { verb, group, resource: plural, namespace } };
    const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
    const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    const { status } = anyObject(await api.json({ method: "POST", path, body }));
    return isRecord(status) && status.allowed === true ? [] : [missingPermissionMessage(verb, plural, namespace)];
  };
  const distinct = new Map(permissions.map((one) => [`${one[0]} ${one[1].kind} ${one[2]}`, one]));
  return (await Promise.all([...distinct.values()].map(check))).flat().sort();
}
