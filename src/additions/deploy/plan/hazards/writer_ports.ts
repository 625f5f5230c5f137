/**
 * Detects a service that would publish a port that another workload still uses. Docker would also refuse to start the
 * service.
 */
import { fieldOf } from "../../../../lib/record.ts";
import type { Manifest } from "../../manifest.ts";
import { isSamePort, portsOf } from "../../record/exposure.ts";
import { isActive, isKind, isTopWorkload, projectOf, targetKey } from "../../record/workloads.ts";
import { type Comparison, hazard } from "../comparison.ts";
import type { Hazard } from "../hazard.ts";
import type { Leftovers } from "../leftovers.ts";
import type { LiveObject } from "../plan.ts";
import { selects } from "../usage.ts";
import { type Handover, orphanRemedy } from "./writer.ts";

/**
 * Returns the objects to delete to free the needed ports, and a hazard (a risky change that the user must confirm) for
 * each port that is still in use. If the user confirms the hazard, the object that holds the port is deleted.
 * `leftovers` are the live objects that are no longer in the files, and `pruned` lists the leftovers that this deploy
 * prunes.
 */
export function portHandover(comparison: Comparison, leftovers: Leftovers, pruned: readonly LiveObject[]): Handover {
  const { observed, bundle, selected, options } = comparison;
  const stopped: LiveObject[] = [];
  const hazards: Hazard[] = [];
  for (const [holder, requester, port] of heldPorts(comparison, leftovers)) {
    // There is no conflict if this deploy also updates the port's owner. Updates that remove a port from a Service are
    // applied first, so the port is free in time.
    if (selected.some((one) => targetKey(one) === targetKey(holder))) continue;
    const workload = isKind(holder, "Service")
      ? observed.objects.find((one) => isTopWorkload(one) && selects(holder.object, one.object))
      : holder;
    const isIdle = workload === undefined || !isActive(workload);
    if (pruned.includes(holder) || (isIdle && bundle.project !== undefined)) {
      stopped.push(holder);
      continue;
    }
    const { name } = workload ?? holder;
    const portHazard = hazard(
      "writer",
      [requester.name.replace(/-published$/, ""), name],
      `${requester.name} needs the port ${port}, which ${name} still has and would lose`,
      leftovers.orphans.includes(holder)
        ? orphanRemedy(comparison, isIdle ? holder : workload)
        : `Deploy ${name} too, or choose another port`,
    );
    hazards.push(portHazard);
    if (options.allow?.includes(portHazard.id)) stopped.push(holder);
  }
  return { stopped, hazards };
}

/**
 * Finds port conflicts between this deployment's live objects and the objects that are about to be applied. Returns
 * [live object that holds the port, object that requests it, port] tuples.
 */
function heldPorts({ observed, bundle, selected, liveOf }: Comparison, leftovers: Leftovers) {
  const holders = observed.objects.filter(
    (one) =>
      (leftovers.orphans.includes(one) || (bundle.project !== undefined && projectOf(one) === bundle.project)) &&
      (isKind(one, "Service") || (isTopWorkload(one) && isActive(one) && !isKind(one, "Pod"))) &&
      ![...leftovers.closed, ...leftovers.superseded].includes(one),
  );
  return selected.flatMap((requester) => {
    const currentPorts = portsOf(liveOf(requester)?.object ?? {});
    const holdsCurrentPorts =
      !isKind(requester, "Service") || fieldOf(liveOf(requester)?.object, "status", "loadBalancer", "ingress");
    const neededPorts = portsOf(requester.object).filter((port) => !holdsCurrentPorts || !currentPorts.includes(port));
    return holders.flatMap((holder): [LiveObject, Manifest, string][] => {
      const port = neededPorts.find((one) => portsOf(holder.object).some((held) => isSamePort(held, one)));
      const holderKeepsPort = bundle.manifests.some(
        (one) =>
          targetKey(one) === targetKey(holder) &&
          port &&
          portsOf(one.object).some((listedPort) => isSamePort(listedPort, port)),
      );
      return port === undefined || holderKeepsPort ? [] : [[holder, requester, port]];
    });
  });
}
