/** Rehearses a deploy, if its policy or a database's upgrade asks for that. */

import { type ApprovedPlan, approvePlan } from "../../apply/apply.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import type { Policy } from "../policy/policy.ts";
import { rehearse } from "../rehearsal/rehearse.ts";
import type { App } from "./app.ts";
import { checkUpgrades } from "./upgrade_checks.ts";

export interface Rehearsed {
  readonly plan: ApprovedPlan;
  /** The command that undoes the release with its data. Undefined if no rehearsal has taken a backup. */
  readonly undoCommand?: string | undefined;
  /** Throws if the app has changed since it was copied. Undefined without a rehearsal. */
  readonly requireCurrent?: (() => Promise<void>) | undefined;
}

export async function rehearseIfOn(
  context: DeployContext,
  app: App,
  plan: ApprovedPlan,
  policy: Policy,
): Promise<Rehearsed> {
  const { bundle, options } = plan;
  const id = deploymentIdOf(bundle);
  // Only the plan with the exact images shows a moved tag, which can also be an upgrade.
  const isUpdate = await policy.rehearsesUpdate(bundle);
  const isRequired = (await checkUpgrades(context, bundle, plan.plan, app.policy?.skipRehearsal)) || isUpdate;
  const { rehearses, notes, ...rehearsal } = isRequired ? { ...policy, rehearses: true, isOptional: false } : policy;
  if (!rehearses || id === undefined) {
    if (notes.length === 0) return { plan };
    return { plan: await approvePlan(context, { ...bundle, notes: [...bundle.notes, ...notes] }, options) };
  }
  const rehearsed = await rehearse(context, id, plan, rehearsal);
  if (rehearsed === undefined)
    return { plan: rehearsal.isOptional ? await approvePlan(context, bundle, options) : plan };
  const { backup, backupOf, undoCommand, requireCurrent } = rehearsed;
  const release = options.release && { ...options.release, backup, backupOf };
  // A rehearsal takes minutes.
  return { plan: await approvePlan(context, bundle, { ...options, release }), undoCommand, requireCurrent };
}
