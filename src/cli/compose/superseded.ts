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
import type { Cli } from "../cli.ts";
import { waitForDeletion } from "../client/wait_for_object.ts";
import { UsageError } from "../errors.ts";
import { deleteObject } from "../objects/delete.ts";
import type { Manifest } from "../objects/manifests.ts";
import type { SelectedObject } from "../objects/selection.ts";
import { isWorkload } from "./outcome.ts";

const deletionTimeoutMs = 5 * 60_000;
const projectOf = (object: AnyObject | undefined) => object?.metadata?.labels?.[projectLabel];
const specOf = (object: AnyObject) => (isRecord(object.spec) ? object.spec : {});

/** The services that run in the workload's pods. */
export function servicesIn({ object }: Pick<Manifest, "object">): string[] {
  const { template } = specOf(object);
  return Object.keys((isRecord(template) ? composeSettingsOf(template) : undefined)?.containers ?? {});
}

export async function removeAndWait(cli: Cli, target: SelectedObject): Promise<void> {
  const cascade = isWorkload(target) ? "foreground" : "background";
  const uid = await deleteObject(cli, target, { grace: -1, cascade, dryRun: "none" });
  await waitForDeletion(cli, target, uid, deletionTimeoutMs);
}

/**
 * Before `manifest` is applied: removes a workload of another kind for the same service, which would run beside it, and
 * a Service that is headless if the new one is not or the reverse, because that cannot be changed.
 */
export async function removeSuperseded(cli: Cli, manifest: Manifest): Promise<void> {
  const { kind, namespace, name, object } = manifest;
  const { api } = await cli.session();
  if (kind === serviceKind) {
    const present = await findObject(api, resourcePath(kind, namespace, name));
    const isHeadless = (service: AnyObject) => specOf(service).clusterIP === "None";
    if (present !== undefined && isHeadless(present) !== isHeadless(object)) await removeAndWait(cli, manifest);
  }
  for (const service of servicesIn(manifest))
    for (const other of [deploymentKind, daemonSetKind, jobKind]) {
      if (other === kind && service === name) continue;
      const present = await findObject(api, resourcePath(other, namespace, service));
      if (projectOf(present) !== projectOf(object)) continue;
      await cli.warn(`${shortName(other, service)} is replaced by ${shortName(kind, name)}`);
      await removeAndWait(cli, { kind: other, namespace, name: service });
    }
}

/** Rejects if a service moves into or out of another service's pod, because its image volumes would stay behind. */
export async function checkImageVolumes(cli: Cli, manifests: readonly Manifest[], project: string): Promise<void> {
  const { api, namespace } = await cli.session();
  const labelSelector = `${projectLabel}=${project}`;
  for (const claim of (await readAnyList(api, persistentVolumeClaimKind, namespace, { labelSelector })).items) {
    const record = imageVolumeOf(claim);
    if (record === undefined) continue;
    const [, service = record.service, path = ""] = /^(?:([^/:]+):)?(.*)$/.exec(record.path) ?? [];
    const workload = manifests.find((manifest) => servicesIn(manifest).includes(service));
    if (workload === undefined || workload.name === record.service) continue;
    throw new UsageError(
      `nothing was changed, because ${service} would move to the pod of ${workload.name} and start with an empty ${path}. Copy the data with wherry cp, delete the claim ${claim.metadata?.name}, and apply again`,
    );
  }
}

/**
 * After a project is applied: removes the environment Secrets that no pod and no revision uses, and the Ingresses and
 * policies that its services no longer have. A route that stayed would bypass a restriction that was added to it.
 */
export async function removeUnused(cli: Cli, manifests: readonly Manifest[], project: string): Promise<void> {
  const { api, namespace } = await cli.session();
  const labelSelector = `${projectLabel}=${project}`;
  const services = manifests.flatMap(servicesIn);
  const isApplied = ({ kind, name }: SelectedObject) => manifests.some((one) => one.kind === kind && one.name === name);
  const unused: SelectedObject[] = [];
  for (const kind of [ingressKind, networkPolicyKind, secretKind])
    for (const { metadata } of (await readAnyList(api, kind, namespace, { labelSelector })).items) {
      const target = { kind, namespace, name: metadata?.name ?? "" };
      const isOurs =
        kind === secretKind
          ? metadata?.labels?.[environmentLabel] !== undefined
          : services.includes(/^(.+)-(networks|routes(-http|-auto|-internal)?)$/.exec(target.name)?.[1] ?? "");
      if (isOurs && !isApplied(target)) unused.push(target);
    }
  let users = "";
  if (unused.some(({ kind }) => kind === secretKind))
    for (const kind of [deploymentKind, replicaSetKind, daemonSetKind, jobKind, podKind])
      users += JSON.stringify((await readAnyList(api, kind, namespace, { labelSelector })).items.map(specOf));
  for (const target of unused) {
    if (target.kind === secretKind && users.includes(`"${target.name}"`)) continue;
    await deleteObject(cli, target, { grace: -1, cascade: "background", dryRun: "none" });
    if (target.kind !== secretKind) await cli.print(`${shortName(target.kind, target.name)} deleted`);
  }
}
