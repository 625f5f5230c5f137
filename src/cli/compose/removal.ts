/** Removes services from a project. The namespace always stays, because it may hold anything. */
import { configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import type { Cli } from "../cli.ts";
import { waitForDeletion } from "../client/wait_for_object.ts";
import { deleteObject } from "../objects/delete.ts";
import type { SelectedObject } from "../objects/selection.ts";
import { awaitStopped, checkGracePeriod, ignoreNotFound, inStartOrder, reportStep } from "./lifecycle.ts";
import { belongsToAny } from "./ownership.ts";
import { listObjects, type ProjectObject, type Target, workloadKinds } from "./target.ts";

const deletionTimeoutMs = 120_000;
const otherKinds = [ingressKind, serviceKind, networkPolicyKind, configMapKind, secretKind];

/** Resolves to a function that waits until the object is gone. */
async function remove(cli: Cli, object: SelectedObject, cascade: "foreground" | "background" = "background") {
  const uid = await deleteObject(cli, object, { grace: -1, cascade, dryRun: "none" }).catch(ignoreNotFound);
  return async () => (uid === undefined ? undefined : waitForDeletion(cli, object, uid, deletionTimeoutMs));
}

/**
 * Removes the workloads, each before those that it depends on, and then the objects that only they used. Volumes stay.
 * Network policies outlive the pods that they protect.
 */
export async function removeWorkloads(
  cli: Cli,
  target: Target,
  workloads: readonly ProjectObject[],
  graceSeconds?: number,
): Promise<void> {
  checkGracePeriod(workloads, graceSeconds);
  const removeOne = async (workload: ProjectObject) => {
    await reportStep(cli, "Service", workload.name, "Removing");
    const awaitGone = await remove(cli, workload, "foreground");
    await awaitStopped(cli, target, workload, graceSeconds);
    await awaitGone();
    await reportStep(cli, "Service", workload.name, "Removed");
  };
  for (const group of inStartOrder(workloads).reverse()) await Promise.all(group.map(removeOne));
  const removed = workloads.map(({ object }) => object);
  const remaining = (await listObjects(cli, target, workloadKinds)).map(({ object }) => object);
  const unused = (await listObjects(cli, target, otherKinds)).filter(
    ({ object }) => remaining.length === 0 || (belongsToAny(object, removed) && !belongsToAny(object, remaining)),
  );
  await Promise.all(unused.map(async (object) => (await remove(cli, object))()));
}

/** Deletes claims. The node moves their data to the trash. */
export async function removeClaims(cli: Cli, claims: readonly SelectedObject[]): Promise<void> {
  for (const claim of claims) {
    await (await remove(cli, claim))();
    await reportStep(cli, "Volume", claim.name, "Removed");
  }
}
