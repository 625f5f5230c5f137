/**
 * Implements `compose up --renew-anon-volumes` (-V). Unlike Docker Compose, Wherry keeps anonymous volumes after
 * `down`, because they may hold a database.
 */
import { refOf } from "../../additions/deploy/manifest.ts";
import type { RemovalRequest } from "../../additions/deploy/plan/plan.ts";
import type { Cli } from "../cli.ts";
import type { Deployment } from "./deployment.ts";
import { withHazardHints } from "./hazards.ts";
import { checkRemoval, deletedBy, isClaim } from "./take_down.ts";
import { listObjects, workloadKinds } from "./target.ts";

/**
 * Builds a request that removes the named workloads' anonymous volumes, together with the workloads that use them.
 * Returns undefined if no workload has an anonymous volume.
 */
export async function planAnonymousVolumeRenewal(
  cli: Cli,
  { target, composed, workloads }: Deployment,
  names: readonly string[],
  allow: readonly string[] | undefined,
): Promise<RemovalRequest | undefined> {
  const present = await listObjects(cli, target, workloadKinds);
  const requestFor = (chosen: readonly string[]): RemovalRequest => ({
    ...{ namespace: target.namespace, project: target.name, volumes: true, onlyToTrash: true, allow },
    keepsAttached: true,
    workloads: [...present, ...workloads].filter(({ name }) => chosen.includes(name)).map(refOf),
    declaredMounts: composed.services
      .filter(({ workload }) => chosen.includes(workload))
      .flatMap(({ mounts }) => mounts.filter(({ identity }) => identity?.type === "anonymous")),
  });
  const affected: string[] = [];
  for (const name of names) {
    const preview = await withHazardHints(checkRemoval(cli, requestFor([name])));
    const kept = preview.kept.find(({ object, reason }) => isClaim(object) && !/Compose file|external/.test(reason));
    if (kept !== undefined)
      throw new Error(`nothing was changed: -V cannot replace the volume ${kept.object.name}, because ${kept.reason}`);
    if (deletedBy(preview).some(isClaim)) affected.push(name);
  }
  return affected.length === 0 ? undefined : requestFor(affected);
}
