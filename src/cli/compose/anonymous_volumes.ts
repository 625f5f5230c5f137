/**
 * Implements `compose up --renew-anon-volumes` (-V), which replaces the services' anonymous volumes with empty ones.
 * Without this flag, Wherry reuses anonymous volumes even after `down`, because they may hold a database.
 */
import { refOf } from "../../apps/model/objects/manifest.ts";
import type { RemovalRequest } from "../../apps/plan/facts/plan.ts";
import type { Cli } from "../cli.ts";
import type { ComposeDeployment } from "./deployment.ts";
import { withAllowFlagHints } from "./hazards.ts";
import { checkRemoval, deletedObjectsOf, isClaim } from "./take_down.ts";
import { listObjects, workloadKinds } from "./target.ts";

/**
 * Finds the workloads in `names` that have anonymous volumes, and builds a request to remove those workloads along with
 * their anonymous volumes. Returns undefined if there are none.
 */
export async function planAnonymousVolumeRenewal(
  cli: Cli,
  { target, converted, workloads }: ComposeDeployment,
  names: readonly string[],
  allow: readonly string[] | undefined,
): Promise<RemovalRequest | undefined> {
  const existingWorkloads = await listObjects(cli, target, workloadKinds);
  const requestFor = (workloadNames: readonly string[]): RemovalRequest => ({
    namespace: target.namespace,
    project: target.name,
    volumes: true,
    onlyToTrash: true,
    allow,
    // Keep the workloads' Services, ConfigMaps and similar objects, because the workloads are re-created right away.
    keepsServicesAndConfig: true,
    workloads: [...existingWorkloads, ...workloads].filter(({ name }) => workloadNames.includes(name)).map(refOf),
    declaredMounts: converted.services
      .filter(({ workload }) => workloadNames.includes(workload))
      .flatMap(({ mounts }) => mounts.filter(({ identity }) => identity?.type === "anonymous")),
  });
  const affected: string[] = [];
  for (const name of names) {
    const preview = await withAllowFlagHints(checkRemoval(cli, requestFor([name])));
    // The request declares only the anonymous volumes, so the named and external ones are expected to stay.
    const keptClaim = preview.kept.find(({ object, isUnrequested }) => isClaim(object) && !isUnrequested);
    if (keptClaim !== undefined)
      throw new Error(
        `nothing was changed: -V cannot replace the volume ${keptClaim.object.name}, because ${keptClaim.reason}`,
      );
    if (deletedObjectsOf(preview).some(isClaim)) affected.push(name);
  }
  return affected.length === 0 ? undefined : requestFor(affected);
}
