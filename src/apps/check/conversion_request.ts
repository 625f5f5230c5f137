/** Asks the cluster to convert an app's volumes, or only whether it could. */

import { describeError } from "../../env/log.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { type ConversionCheck, type ConversionRequest, conversionsPath } from "../../wherry_api/deploy/failover.ts";
import type { DeployContext } from "../model/api/context.ts";
import type { FailoverPlan } from "../plan/facts/plan.ts";

/** Returns the obstacles that only the servers know. If there are none, only a dry run starts nothing. */
export async function requestConversion(
  { api, signal }: DeployContext,
  namespace: string,
  { conversions, laterConversions, isTurnedOn, turnsSyncWritesOn: needsSyncWrites }: FailoverPlan,
  isDryRun: boolean,
): Promise<ConversionCheck> {
  const claims = isDryRun ? [...conversions, ...laterConversions] : conversions;
  const body: ConversionRequest = { namespace, claims, needsFailover: isTurnedOn, needsSyncWrites, isDryRun };
  try {
    // Safe cast: the route's response has this type.
    return (await api.json({ method: "POST", path: conversionsPath, body }, signal)) as ConversionCheck;
  } catch (error) {
    if (isForbidden(error)) return { problems: [describeError(error)], notes: [] };
    throw error;
  }
}
