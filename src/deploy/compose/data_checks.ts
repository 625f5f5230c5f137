/** Rejects changes to a project that would put two writers on one volume, or take a service away from its data. */
import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList, shortName } from "../../client/rest/object.ts";
import { projectLabel } from "../../compose/context.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { podSpecOf } from "../manifest.ts";
import type { ProjectManifests } from "./project_objects.ts";
import { servicesIn } from "./superseded.ts";

const volumesOf = (object: AnyObject) => podSpecOf(object)?.volumes ?? [];
const claimsOf = (object: AnyObject) => volumesOf(object).flatMap((one) => one.persistentVolumeClaim?.claimName ?? []);
const hasData = (object: AnyObject) => volumesOf(object).some((one) => one.persistentVolumeClaim || one.hostPath);

/** A service that leaves another service's pod keeps running there until that pod has stopped. */
export async function checkMovedServices(
  { api }: DeployContext,
  { namespace, project, manifests }: ProjectManifests,
): Promise<void> {
  const withData = manifests.filter(({ object }) => hasData(object));
  if (withData.length === 0) return;
  for (const kind of [deploymentKind, daemonSetKind, jobKind]) {
    const { items } = await readAnyList(api, kind, namespace, { labelSelector: `${projectLabel}=${project}` });
    for (const object of items) {
      const owner = object.metadata?.name ?? "";
      const moved = withData
        .map(servicesIn)
        .flatMap((services) => (services.includes(owner) ? [] : services))
        .find((service) => servicesIn({ object }).includes(service));
      if (moved !== undefined)
        throw new DeployError(
          `nothing was changed, because ${moved} would also keep running in the pod of ${owner}, on the same data. First run: wherry delete ${shortName(kind, owner)} -n ${namespace} --cascade=foreground`,
        );
    }
  }
}

/** Rejects if a workload would exchange one of its claims for an external claim that does not exist. */
export async function checkExternalClaims(
  { api }: DeployContext,
  selected: ProjectManifests,
  { manifests: all }: ProjectManifests,
): Promise<void> {
  const isDeclared = (claim: string) =>
    all.some(({ kind, name }) => kind === persistentVolumeClaimKind && name === claim);
  for (const { kind, namespace, name, object } of selected.manifests)
    for (const claim of claimsOf(object).filter((one) => !isDeclared(one))) {
      const present = await findObject(api, resourcePath(kind, namespace, name));
      const old = claimsOf(present ?? {}).find((one) => !claimsOf(object).includes(one));
      if (old !== undefined && !(await findObject(api, resourcePath(persistentVolumeClaimKind, namespace, claim))))
        throw new DeployError(
          `nothing was changed, because the claim ${claim} does not exist, and ${name} now uses ${old}. To keep that data, set the volume's name to ${old}`,
        );
    }
}
