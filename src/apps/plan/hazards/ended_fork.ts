/** Detects a deploy that was meant for a fork that no longer exists. */

import type { Hazard } from "../../model/objects/hazard.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

export function endedForkHazards({ observed: { endedFork } }: Comparison): Hazard[] {
  if (endedFork === undefined) return [];
  const { name, original, at, hasExpired } = endedFork;
  const message = `the fork ${name} ${hasExpired ? "expired" : "was deleted"} at ${at}, so this would create an ordinary namespace, which is not isolated and can act as production`;
  return [hazard("restriction", ["fork", name], message, `Fork again with "wherry fork ${original} ${name}"`)];
}
