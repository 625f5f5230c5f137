/** Moves the copy that a failed release has got to the trash. See "Filling a volume" in data/files/DESIGN.md. */
import { describeError } from "../../../env/log.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { deleteAndWait } from "../../apply/workloads/deletion.ts";
import { withLock } from "../../apply/workloads/lock.ts";
import { isFilledClaim, isOutdated, mountsBacking } from "../../check/outside_data/fills.ts";
import { objectName } from "../../compose/project/names.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { isKind, projectOf } from "../../model/objects/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { listWorkloads } from "../../model/releases/pods.ts";

/** Returns the outdated claims that no service has, each with the Jobs and ReplicaSets that have run on it. */
async function findOutdated({ api }: DeployContext, id: DeploymentId) {
  const live = await listWorkloads(api, id.namespace);
  await live.list([{ kind: persistentVolumeClaimKind, namespace: id.namespace }]);
  const claims = live.objects.filter((one) => isFilledClaim(one) && projectOf(one) === objectName(id.name));
  if (claims.length === 0 || live.unreadable.length > 0) return [];
  const releases = await readReleases(api, id);
  return claims.flatMap((claim) => {
    const users = live.objects.filter(
      (one) => !isKind(one, "Pod") && mountsBacking(one, { type: "claim", name: claim.name }),
    );
    const isIdle = users.every((one) => isKind(one, "ReplicaSet") || (isKind(one, "Job") && isFinished(one.object)));
    return isIdle && isOutdated(live, claim, releases) ? { claim, runs: users } : [];
  });
}

/** The failed release has kept the logs of its Jobs. If this fails, the next deploy replaces the claim. */
export async function discardFilledCopies(context: DeployContext, id: DeploymentId): Promise<void> {
  const discard = async (locked: DeployContext) => {
    for (const { claim, runs } of await findOutdated(locked, id)) {
      for (const target of [...runs, claim]) await deleteAndWait(locked, target);
      await context.report(
        noteOf`FilledCopyDiscarded: the volume ${claim.name} has only the failed release's copy of the files, so it goes to the trash. The next deploy with that volume fills it again`,
      );
    }
  };
  const outdated = id.type === "compose" ? await findOutdated(context, id).catch(() => []) : [];
  if (outdated.length === 0) return;
  try {
    await withLock(context, id, discard, { takesOver: false });
  } catch (error) {
    context.signal?.throwIfAborted();
    await context.report(
      noteOf`FilledCopyKept: the failed release's copy of the files stays until the next deploy, because it could not be deleted: ${describeError(error)}`,
    );
  }
}
