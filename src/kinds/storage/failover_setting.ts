/** The part of `replicated.ts` that a claim's validation needs. It is separate, because that file imports claims. */
import type { Errors } from "../machinery/validation.ts";
import { invalidValue } from "../meta/status_error.ts";
import { parseGoDurationMs } from "../meta/timestamp.ts";

/** The provisioner of the class, and the CSI driver name of its volumes. The driver is built into the kubelet. */
export const replicatedDriver = "replicated.wherry.io";
/**
 * On a claim, overrides the class's `failoverAfter` with a duration or "never". The leader copies the value to the
 * volume, and never removes it there.
 */
export const failoverAfterAnnotation = "wherry.io/failover-after";
/**
 * How long a volume stays in the state Fencing, to ensure that the holder has stopped writing. The value is the lease
 * duration (15 s), plus the holder's watchdog timeout (10 s), plus a margin (5 s).
 */
export const fencingMs = 30_000;

type StringMap = Readonly<Record<string, string>>;

/** Validates a changed `failoverAfterAnnotation` of a claim. Admission checks the claim's class. */
export function checkFailoverAnnotation(annotations: StringMap = {}, old: StringMap = {}): Errors {
  const value = annotations[failoverAfterAnnotation];
  if (value === undefined || value === old[failoverAfterAnnotation]) return [];
  const path = `metadata.annotations[${failoverAfterAnnotation}]`;
  if (value === "never" || (parseGoDurationMs(value) ?? 0) >= fencingMs) return [];
  return [invalidValue(path, value, `must be "never", or a duration of at least ${fencingMs / 1000}s, such as "60s"`)];
}
