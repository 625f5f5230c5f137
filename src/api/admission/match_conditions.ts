import type { MatchCondition } from "../../kinds/admissionregistration/match_condition.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { AdmissionRequest } from "./admission.ts";

/** Evaluates the matchConditions of webhooks. */
export interface MatchConditions {
  /**
   * Returns true if all conditions are true, and false if any condition is false. Throws if no condition is false but
   * at least one fails to evaluate.
   */
  matches(conditions: readonly DeepReadonly<MatchCondition>[], request: AdmissionRequest): Promise<boolean>;
}
