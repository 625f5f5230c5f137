import type { MatchCondition } from "../../kinds/admissionregistration/match_condition.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { AdmissionRequest } from "./admission.ts";

/** Evaluates the matchConditions of webhooks. */
export interface MatchConditions {
  /**
   * Resolves to whether all conditions are true. A false condition takes precedence over evaluation errors. Otherwise,
   * such errors reject the promise.
   */
  matches(conditions: readonly DeepReadonly<MatchCondition>[], request: AdmissionRequest): Promise<boolean>;
}
