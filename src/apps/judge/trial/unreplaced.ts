/** Finds the services that a failed apply has left on their previous version. */

import type { ApplyResult } from "../../apply/apply.ts";
import type { DeployContext, DeployEvent } from "../../model/api/context.ts";
import { keyOf, type ObjectRef } from "../../model/objects/manifest.ts";
import { isStopped } from "../../model/objects/stopped.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readWorkloads } from "../../model/readiness/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { updateRelease } from "../../model/releases/ledger.ts";
import { maxTrialWorkloads } from "../../model/releases/release.ts";
import type { Conclusion } from "./conclusion.ts";

export type ObjectEvent = Extract<DeployEvent, { readonly type: "object" }>;

/** Says what runs after an incomplete apply that was not rolled back, and stores that for `wherry status`. */
export async function withUnreplaced(
  { api, clock }: DeployContext,
  id: DeploymentId | undefined,
  conclusion: Conclusion | undefined,
  { isComplete, preview, release }: ApplyResult,
  applied: readonly ObjectEvent[],
): Promise<Conclusion | undefined> {
  if (isComplete || conclusion?.outcome !== "failed" || conclusion.rolledBackTo !== undefined) return conclusion;
  const isService = ({ apiVersion }: ObjectRef) => apiVersion === "apps/v1";
  const skipped = preview.changes.flatMap(({ object, action }) =>
    isService(object) &&
    /^(change|unchanged)$/.test(action) &&
    !applied.some((one) => keyOf(one.object) === keyOf(object))
      ? object
      : [],
  );
  const live = await readWorkloads(api, skipped, clock.now()).catch(() => []);
  const unreplaced = live.flatMap(({ ref, object }) => (isStopped(object) ? [] : ref.name));
  const starting = live.flatMap((one) =>
    readinessOf(one, clock.now()).hasReadyPod || isStopped(one.object) ? [] : one.ref.name,
  );
  // An error here must not take the place of the deploy's own.
  if (id !== undefined && release !== undefined && unreplaced.length > 0)
    await updateRelease(api, id, release, { unreplaced: unreplaced.slice(0, maxTrialWorkloads) }).catch(
      () => undefined,
    );
  // If no service has the new version, the reason against a rollback would suggest that one does.
  const isOnlyPrevious =
    unreplaced.length > 0 && applied.every(({ object, action }) => !isService(object) || action === "unchanged");
  return { ...conclusion, unreplaced, starting, ...(isOnlyPrevious && { noRollbackReason: undefined }) };
}
