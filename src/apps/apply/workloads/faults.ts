/** Ends an apply's wait for a service that a trial would fail at once. */
import { unfinishedSetupFailure } from "../../../health/diagnosis/unfinished_setup.ts";
import { hasUnfinishedSetup } from "../../../wherry_api/deploy/database_setup.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { keyOf, type ObjectRef, refOf } from "../../model/objects/manifest.ts";
import { CrashCount } from "../../model/readiness/crashes.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readWorkloads } from "../../model/readiness/workloads.ts";
import type { Workload } from "./outcome.ts";

/** Returns why more waiting would not help. Undefined also if the cluster cannot be read now. */
export type FindFault = (workload: Workload) => Promise<string | undefined>;

/** `applied` leaves out the services that come later, because they cannot change while the apply waits. */
export function faultFinder(context: DeployContext, applied: () => ObjectRef[], acceptsData: boolean): FindFault {
  const { api, clock } = context;
  const crashes = new CrashCount();
  return async (workload) => {
    const ref = refOf(workload);
    const [live] = await readWorkloads(api, [ref], clock.now()).catch(() => []);
    const unfinished = acceptsData ? undefined : live?.currentPods?.find(hasUnfinishedSetup);
    if (unfinished) return unfinishedSetupFailure(unfinished);
    const { failure } = live ? readinessOf(live, clock.now()) : {};
    // The other services are read only now, because most waits see no crash.
    if (live === undefined || failure?.type !== "exited") return undefined;
    const others = applied().filter((one) => keyOf(one) !== keyOf(ref));
    const own = await readWorkloads(api, others, clock.now())
      .then((workloads) => crashes.observe(context, [live, ...workloads], [ref]))
      .catch(() => []);
    return crashes.verdict(own, false, clock.now()).failing && failure.message;
  };
}
