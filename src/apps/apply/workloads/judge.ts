/** What an apply needs from the module that judges its result. ../../judge/ implements it. */

import type { CheckedPlan } from "../../check/dry_run.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { ObjectRef } from "../../model/objects/manifest.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { OpeningOptions } from "../../model/releases/open_trial.ts";
import type { StoredTrial } from "../../model/releases/release.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

export interface Judge {
  /** Called before a release's first change. Returns its trial, and the objects that are on trial. */
  planTrial(
    context: DeployContext,
    id: DeploymentId,
    checked: CheckedPlan,
    options: OpeningOptions,
  ): Promise<{ readonly trial: StoredTrial; readonly workloads: ObjectRef[] }>;
  /**
   * Called before a database's upgrade stops the app. The returned function throws if the app fails with the new
   * version of the database.
   */
  prepareUpgradeCheck(
    context: DeployContext,
    observed: ClusterSnapshot,
    id: DeploymentId,
    project: string | undefined,
    timeoutMs: number,
  ): Promise<() => Promise<void>>;
}
