import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { podKind } from "../../kinds/core/pod.ts";
import {
  type CountedObject,
  computeQuotaStatus,
  countedResources,
  quotaReleaseTimeMs,
} from "../../kinds/core/quota/usage.ts";
import { type ResourceQuota, resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import type { ResourceName } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import type { ObservedPod } from "../pod_state.ts";

/** The interval of a full recount, which corrects any wrong usage. */
const recountIntervalMs = 300_000;
/** The delay between a pod's deletion and the recount. Pods are deleted in bursts, so one recount can cover many. */
const recountDelayMs = 1000;

/**
 * Recounts a quota's usage when the quota is created or changed, and periodically. Also recounts when a terminating
 * pod's grace period expires, because the pod then stops counting against the quota.
 *
 * Between recounts, the API server updates `status.used` whenever it writes an object that counts against the quota. If
 * the API server does so during a recount, this controller's status update fails with a conflict, and the controller
 * counts again.
 */
export function runResourceQuotaController(
  context: ControlContext & { readonly kinds: KindRegistry },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock } = context;
  const quotas = informers.of(resourceQuotaKind);
  const pods = informers.of(podKind);
  const queue = new WorkQueue(clock);
  const enqueueIfLimitsChanged = (quota: Observed<ResourceQuota>) => {
    const { spec, status } = quota;
    if (!jsonEqual(spec.hard ?? {}, status.hard ?? {})) queue.add(keyOf(quota));
  };
  quotas.on({ add: (quota) => queue.add(keyOf(quota)), update: enqueueIfLimitsChanged });
  const recountAfter = ({ metadata }: ObservedPod, delayMs: number) => {
    for (const quota of quotas.list(metadata.namespace)) queue.addAfter(keyOf(quota), delayMs);
  };
  pods.on({
    update: (pod, old) => {
      if (pod.metadata.deletionTimestamp !== old.metadata.deletionTimestamp)
        recountAfter(pod, quotaReleaseTimeMs(pod) - clock.now());
    },
    // The API server does not subtract the usage of a pod that is deleted after its grace period has expired, because a
    // recount may already have excluded that pod. Recount now, in case none has.
    delete: (pod) => recountAfter(pod, recountDelayMs),
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const [namespace = "", name = ""] = key.split("/");
    // Read the quota before listing the objects. Any later change in usage then makes the status update below fail with
    // a conflict, so a stale count is never stored.
    const quota = await client.get(resourceQuotaKind, { namespace, name });
    const objects: (readonly [ResourceName, CountedObject & Observed<object>])[] = [];
    let nextRecountMs = recountIntervalMs;
    for (const resource of countedResources(Object.keys(quota.spec.hard ?? {}))) {
      const kind = context.kinds.kinds.find(
        ({ group, plural }) => group === resource.group && plural === resource.plural,
      );
      if (kind === undefined) continue;
      for (const object of (await client.listAll(kind, { namespace })).items) {
        objects.push([resource, object]);
        const msUntilRelease = quotaReleaseTimeMs(object) - clock.now();
        if (kind.plural === podKind.plural && msUntilRelease > 0)
          nextRecountMs = Math.min(nextRecountMs, msUntilRelease);
      }
    }
    const status = computeQuotaStatus(quota.spec, objects, clock.now());
    if (!jsonEqual(status, quota.status))
      await client.updateStatus(resourceQuotaKind, { ...mutableCopy(quota), status });
    return { requeueAfterMs: nextRecountMs };
  };

  return runController(
    { ...context, name: "resourcequota-controller", queue, synced: [quotas.synced, pods.synced], reconcile },
    signal,
  );
}
