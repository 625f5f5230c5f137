/**
 * Detects a service that would publish a port that another workload still uses. Docker would also refuse to start the
 * service.
 */
import { fieldOf } from "../../../lib/record.ts";
import { externalPortsOf, portsConflict } from "../../model/objects/exposure.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { selects } from "../../model/objects/usage.ts";
import { isActive, isKind, isTopLevelWorkload, projectOf, targetKey } from "../../model/objects/workloads.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import type { Leftovers } from "../facts/leftovers.ts";
import { type Handover, orphanRemedy } from "./writer.ts";

/**
 * Plans how to free the ports that this deploy needs. Returns the objects to delete first, and a hazard (a risky change
 * that the user must confirm) for each port that is still in use. If the user has confirmed a hazard, the port's owner
 * is added to the objects to delete.
 *
 * `leftovers` are the live objects that are no longer in the files. `pruned` lists the leftovers that this deploy
 * deletes regardless of ports.
 */
export function planPortHandover(
  comparison: Comparison,
  leftovers: Leftovers,
  pruned: readonly LiveObject[],
): Handover {
  const { observed, bundle, manifestsToApply, options } = comparison;
  const objectsToDeleteFirst: LiveObject[] = [];
  const hazards: Hazard[] = [];
  for (const [portOwner, requester, port] of portConflicts(comparison, leftovers)) {
    // There is no conflict if this deploy also updates the port's owner. Updates that remove a port from a Service are
    // applied first, so the port is free in time.
    if (manifestsToApply.some((one) => targetKey(one) === targetKey(portOwner))) continue;
    const workload = isKind(portOwner, "Service")
      ? observed.objects.find((one) => isTopLevelWorkload(one) && selects(portOwner.object, one.object))
      : portOwner;
    const isIdle = workload === undefined || !isActive(workload);
    if (pruned.includes(portOwner) || (isIdle && bundle.project !== undefined)) {
      objectsToDeleteFirst.push(portOwner);
      continue;
    }
    const { name } = workload ?? portOwner;
    const portHazard = hazard(
      "writer",
      [requester.name.replace(/-published$/, ""), name],
      `${requester.name} needs the port ${port}, which ${name} still has and would lose`,
      leftovers.orphans.includes(portOwner)
        ? orphanRemedy(comparison, isIdle ? portOwner : workload)
        : `Deploy ${name} too, or choose another port`,
    );
    hazards.push(portHazard);
    if (options.allow?.includes(portHazard.id)) objectsToDeleteFirst.push(portOwner);
  }
  return { objectsToDeleteFirst, hazards };
}

/**
 * Finds port conflicts between this deployment's live objects and the objects that are about to be applied. Returns
 * [live object that holds the port, object that requests it, port] tuples.
 */
function portConflicts({ observed, bundle, manifestsToApply, liveOf }: Comparison, leftovers: Leftovers) {
  const possiblePortOwners = observed.objects.filter(
    (one) =>
      (leftovers.orphans.includes(one) || (bundle.project !== undefined && projectOf(one) === bundle.project)) &&
      (isKind(one, "Service") || (isTopLevelWorkload(one) && isActive(one) && !isKind(one, "Pod"))) &&
      ![...leftovers.obsoleteServicesAndIngresses, ...leftovers.superseded].includes(one),
  );
  return manifestsToApply.flatMap((requester) => {
    const currentPorts = externalPortsOf(liveOf(requester)?.object ?? {});
    const holdsCurrentPorts =
      !isKind(requester, "Service") || fieldOf(liveOf(requester)?.object, "status", "loadBalancer", "ingress");
    const neededPorts = externalPortsOf(requester.object).filter(
      (port) => !holdsCurrentPorts || !currentPorts.includes(port),
    );
    return possiblePortOwners.flatMap((portOwner): [LiveObject, Manifest, string][] => {
      const port = neededPorts.find((one) =>
        externalPortsOf(portOwner.object).some((held) => portsConflict(held, one)),
      );
      const ownerKeepsPort = bundle.manifests.some(
        (one) =>
          targetKey(one) === targetKey(portOwner) &&
          port &&
          externalPortsOf(one.object).some((listedPort) => portsConflict(listedPort, port)),
      );
      return port === undefined || ownerKeepsPort ? [] : [[portOwner, requester, port]];
    });
  });
}
