/** Makes the visitors of apps with failover wait while a drain moves their services. See "Holds" in proxy/DESIGN.md. */
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { abortAfter, type Clock } from "../../env/clock.ts";
import { isReady } from "../../health/diagnosis/pod_view.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { appKeyOf, hasFailoverMark } from "../../wherry_api/deploy/failover.ts";
import { type HoldRequest, holdsPath, maxHoldMs } from "../../wherry_api/networking/holds.ts";
import { composeServiceOf } from "../../wherry_api/storage/image_volumes.ts";

/** Resolves when the requests in flight have finished. Other apps may not come back, so their visitors do not wait. */
export async function holdForEviction(api: ApiConnection, clock: Clock, pods: readonly Observed<Pod>[]): Promise<void> {
  const timeout = abortAfter(clock, maxHoldMs);
  const holdApp = async (evicted: readonly Observed<Pod>[]) => {
    const app = evicted[0] && composeServiceOf(evicted[0]);
    if (app === undefined) return;
    const { namespace, project } = app;
    const query = { labelSelector: `${composeProjectLabel}=${project}` };
    const services = (await readList(api, serviceKind, namespace, query)).map(({ metadata }) => metadata.name);
    const holds = (await readList(api, deploymentKind, namespace, query))
      .filter(hasFailoverMark)
      .flatMap(({ metadata: { name }, status }): HoldRequest[] => {
        const count = evicted.filter((pod) => composeServiceOf(pod)?.service === name).length;
        // A replica on another node keeps serving.
        if (count === 0 || count < (status.readyReplicas ?? 0)) return [];
        return [{ namespace, deployment: name, services, keepsTemplate: true }];
      });
    await Promise.allSettled(holds.map((body) => api.json({ method: "POST", path: holdsPath, body }, timeout.signal)));
  };
  // A drain must not fail for want of a hold, which needs more permissions than an eviction.
  await Promise.allSettled([...Map.groupBy(pods.filter(isReady), appKeyOf).values()].map(holdApp));
  timeout.cancel();
}
