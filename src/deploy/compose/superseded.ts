/** Removes what an earlier version of the file, or an earlier release, created in another form. */

import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList, shortName } from "../../client/rest/object.ts";
import { environmentLabel, projectLabel } from "../../compose/context.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { composeSettingsOf } from "../../kinds/core/pod/compose_settings.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isRecord } from "../../lib/record.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { type Manifest, refOf, type Target } from "../manifest.ts";
import { deleteObject, removeAndWait } from "../objects.ts";
import type { ProjectManifests } from "./project_objects.ts";

const projectOf = (object: AnyObject | undefined) => object?.metadata?.labels?.[projectLabel];
const specOf = (object: AnyObject) => (isRecord(object.spec) ? object.spec : {});

/** The services that run in the workload's pods. */
export function servicesIn({ object }: Pick<Manifest, "object">): string[] {
  const { template } = specOf(object);
  return Object.keys((isRecord(template) ? composeSettingsOf(template) : undefined)?.containers ?? {});
}

/** Whether the Service exists and is headless although the manifest is not, or the reverse. That cannot be changed. */
export async function mustReplaceService({ api }: DeployContext, manifest: Manifest): Promise<boolean> {
  const { kind, namespace, name, object } = manifest;
  if (kind !== serviceKind) return false;
  const present = await findObject(api, resourcePath(kind, namespace, name));
  const isHeadless = (service: AnyObject) => specOf(service).clusterIP === "None";
  return present !== undefined && isHeadless(present) !== isHeadless(object);
}

/** The other workloads that run one of the manifest's services, and would go on running beside it. */
export async function supersededWorkloads({ api }: DeployContext, manifest: Manifest): Promise<Target[]> {
  const { kind, namespace, name, object } = manifest;
  const found: Target[] = [];
  for (const service of servicesIn(manifest))
    for (const other of [deploymentKind, daemonSetKind, jobKind]) {
      if (other === kind && service === name) continue;
      const present = await findObject(api, resourcePath(other, namespace, service));
      if (projectOf(present) === projectOf(object)) found.push({ kind: other, namespace, name: service });
    }
  return found;
}

/** Removes the objects that are in the way of `manifest`. */
export async function removeSuperseded(context: DeployContext, manifest: Manifest): Promise<void> {
  if (await mustReplaceService(context, manifest)) await removeAndWait(context, manifest);
  for (const other of await supersededWorkloads(context, manifest)) {
    const text = `${shortName(other.kind, other.name)} is replaced by ${shortName(manifest.kind, manifest.name)}`;
    await context.report({ type: "progress", text });
    await removeAndWait(context, other);
  }
}

/** Rejects if a service moves into or out of another service's pod, because its image volumes would stay behind. */
export async function checkImageVolumes(
  context: DeployContext,
  { namespace, project, manifests }: ProjectManifests,
): Promise<void> {
  const { api } = context;
  const labelSelector = `${projectLabel}=${project}`;
  for (const claim of (await readAnyList(api, persistentVolumeClaimKind, namespace, { labelSelector })).items) {
    const record = imageVolumeOf(claim);
    if (record === undefined) continue;
    const [, service = record.service, path = ""] = /^(?:([^/:]+):)?(.*)$/.exec(record.path) ?? [];
    const workload = manifests.find((manifest) => servicesIn(manifest).includes(service));
    if (workload === undefined || workload.name === record.service) continue;
    throw new DeployError(
      `nothing was changed, because ${service} would move to the pod of ${workload.name} and start with an empty ${path}. Copy the data with wherry cp, delete the claim ${claim.metadata?.name}, and apply again`,
    );
  }
}

/**
 * The older environment Secrets, and the Ingresses and policies that the project's services no longer have. A route
 * that stayed would bypass a restriction that was added to it.
 */
export async function outdatedObjects(
  { api }: DeployContext,
  { namespace, project, manifests }: ProjectManifests,
): Promise<Target[]> {
  const labelSelector = `${projectLabel}=${project}`;
  const services = manifests.flatMap(servicesIn);
  const isApplied = ({ kind, name }: Target) => manifests.some((one) => one.kind === kind && one.name === name);
  const unused: Target[] = [];
  for (const kind of [ingressKind, networkPolicyKind, secretKind])
    for (const { metadata } of (await readAnyList(api, kind, namespace, { labelSelector })).items) {
      const target = { kind, namespace, name: metadata?.name ?? "" };
      const isOurs =
        kind === secretKind
          ? metadata?.labels?.[environmentLabel] !== undefined
          : services.includes(/^(.+)-(networks|routes(-http|-auto|-internal)?)$/.exec(target.name)?.[1] ?? "");
      if (isOurs && !isApplied(target)) unused.push(target);
    }
  return unused;
}

/** After a project is applied: removes its outdated objects, except the Secrets that a pod or a revision still uses. */
export async function removeUnused(context: DeployContext, applied: ProjectManifests): Promise<void> {
  const { api } = context;
  const { namespace, project } = applied;
  const labelSelector = `${projectLabel}=${project}`;
  const unused = await outdatedObjects(context, applied);
  let users = "";
  if (unused.some(({ kind }) => kind === secretKind))
    for (const kind of [deploymentKind, replicaSetKind, daemonSetKind, jobKind, podKind])
      users += JSON.stringify((await readAnyList(api, kind, namespace, { labelSelector })).items.map(specOf));
  for (const target of unused) {
    if (target.kind === secretKind && users.includes(`"${target.name}"`)) continue;
    await deleteObject(api, target);
    if (target.kind !== secretKind) await context.report({ type: "object", object: refOf(target), action: "deleted" });
  }
}
