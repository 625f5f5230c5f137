import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { describeError } from "../../env/log.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { resourceClaimKind } from "../../kinds/resource/resource_claim.ts";
import { resourceClaimTemplateKind } from "../../kinds/resource/resource_claim_template.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { controllerReference } from "../ownership.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";

const claimAnnotation = "resource.kubernetes.io/pod-claim-name";

function missingClaims(pod: ObservedPod) {
  if (pod.metadata.deletionTimestamp !== undefined || isPodTerminal(pod)) return [];
  return (pod.spec.resourceClaims ?? []).flatMap(({ name, resourceClaimTemplateName: template }) =>
    template && !pod.status.resourceClaimStatuses?.some((status) => status.name === name) ? [{ name, template }] : [],
  );
}

/**
 * Creates the ResourceClaims that pods request by template. The pod owns them, so they are deleted with it. Claims and
 * templates are rare, so they are read when needed instead of being watched.
 */
export function runResourceClaimController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const pods = informers.of(podKind);
  const events = eventRecorder(context, "resource_claim");
  const queue = new WorkQueue(clock);
  pods.on({
    add: (pod) => {
      if (missingClaims(pod).length > 0) queue.add(keyOf(pod));
    },
  });

  /**
   * Returns the claim's name, and creates the claim if needed. Looks for an existing claim first, because an earlier
   * attempt may have failed before it updated the pod's status.
   */
  const ensureClaim = async (pod: ObservedPod, name: string, template: string) => {
    const { namespace = "", uid } = pod.metadata;
    const existing = (await client.list(resourceClaimKind, { namespace })).items.find(
      ({ metadata }) =>
        metadata.annotations?.[claimAnnotation] === name && metadata.ownerReferences?.some((it) => it.uid === uid),
    );
    if (existing !== undefined) return existing.metadata.name;
    const { spec } = await client.get(resourceClaimTemplateKind, { namespace, name: template });
    const metadata = {
      namespace,
      generateName: `${`${pod.metadata.name}-${name}`.slice(0, 56).replace(/[-.]+$/, "")}-`,
      labels: spec.metadata?.labels,
      annotations: { ...spec.metadata?.annotations, [claimAnnotation]: name },
      ownerReferences: [controllerReference(pod)],
    };
    return (await client.create(resourceClaimKind, mutableCopy({ metadata, spec: spec.spec }))).metadata.name;
  };

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const pod = pods.byKey(key);
    if (pod === undefined || missingClaims(pod).length === 0) return;
    const resourceClaimStatuses = [...(pod.status.resourceClaimStatuses ?? [])];
    for (const { name, template } of missingClaims(pod)) {
      const resourceClaimName = await ensureClaim(pod, name, template).catch((error: unknown) => {
        const message = `PodResourceClaim ${name}: ${describeError(error)}`;
        events.report(pod, "Warning", "FailedResourceClaimCreation", message);
        // Throw a plain Error to force a retry, because the template may be created later. `runController` would not
        // retry the original NotFound error.
        throw new Error(message);
      });
      resourceClaimStatuses.push({ name, resourceClaimName });
    }
    const { namespace = "", name, uid } = pod.metadata;
    const patch = { metadata: { uid }, status: { resourceClaimStatuses } };
    await client.patch(podKind, { namespace, name }, "application/merge-patch+json", patch, { subresource: "status" });
  };

  return runController({ ...context, name: "resource-claims", queue, synced: [pods.synced], reconcile }, signal);
}
