import { abortAfter } from "../../../env/clock.ts";
import { type HoldRequest, holdsPath, maxHoldMs } from "../../../wherry_api/networking/holds.ts";
import { type CheckedPlan, liveObject } from "../../check/dry_run.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isKind } from "../../model/objects/workloads.ts";
import { heldServices } from "../../plan/facts/held_services.ts";

/**
 * Makes the proxies hold the requests that need the workload, and waits for those in flight. Call this just before the
 * write that stops its pods. The server ends the hold, and ignores a workload that is already down.
 */
export async function holdRequests(
  { api, clock, signal }: DeployContext,
  { observed, isComposeProject }: Pick<CheckedPlan, "observed" | "isComposeProject">,
  workload: LiveObject,
  options: Pick<HoldRequest, "keepsTemplate"> = {},
): Promise<void> {
  const object = liveObject(observed, workload);
  if (!isComposeProject || !isKind(workload, "Deployment") || object === undefined) return;
  const services = heldServices(observed, { ...workload, object });
  const body: HoldRequest = { namespace: workload.namespace ?? "", deployment: workload.name, services, ...options };
  const timeout = abortAfter(clock, maxHoldMs);
  // An update must not fail for want of a hold.
  await api.json({ method: "POST", path: holdsPath, body }, timeout.signal).catch(() => undefined);
  timeout.cancel();
  signal?.throwIfAborted();
}
