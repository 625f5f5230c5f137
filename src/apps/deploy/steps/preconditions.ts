/** The checks that a deploy makes under the lock, after its plan is confirmed and before its first change. */

import type { ApprovedPlan } from "../../apply/apply.ts";
import type { Preview } from "../../plan/facts/preview_types.ts";

/** Throws to stop the deploy. */
export type Precondition = (confirmed: Preview) => Promise<void>;

/** Returns the plan with these checks, which run in order. An undefined one does not apply to this deploy. */
export function withPreconditions(
  plan: ApprovedPlan,
  preconditions: readonly (Precondition | undefined)[],
): ApprovedPlan {
  async function onChecked(confirmed: Preview): Promise<void> {
    for (const check of preconditions) await check?.(confirmed);
  }
  return { ...plan, options: { ...plan.options, onChecked } };
}
