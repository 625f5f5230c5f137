import { addDefaultTolerations, type TolerationSeconds } from "../../kinds/core/pod/admission.ts";
import { isRecord } from "../../lib/record.ts";
import type { AdmissionPlugin } from "./admission.ts";
import { specOfNewPod } from "./new_pod.ts";

const notReadyTaint = { key: "node.kubernetes.io/not-ready", effect: "NoSchedule" };

/**
 * Adds the default not-ready and unreachable tolerations to new pods. These tolerations limit how long a pod stays on a
 * failed node. They are added during admission, so that webhooks see them.
 */
export const defaultTolerationSecondsPlugin = (seconds: TolerationSeconds | undefined): AdmissionPlugin => ({
  name: "DefaultTolerationSeconds",
  mutate(request) {
    const spec = specOfNewPod(request);
    if (spec !== undefined) addDefaultTolerations(spec, seconds);
  },
});

/** Taints a new node as not ready, so that no pod is scheduled to it before it is ready. */
export const taintNewNodes: AdmissionPlugin = {
  name: "TaintNodesByCondition",
  mutate({ kind, operation, subresource, object }) {
    if (kind.group !== "" || kind.plural !== "nodes" || operation !== "CREATE" || subresource !== undefined) return;
    const spec = isRecord(object?.spec) ? object.spec : undefined;
    if (spec === undefined) return;
    const taints: unknown[] = Array.isArray(spec.taints) ? spec.taints : [];
    const hasTaint = taints.some(
      (taint) => isRecord(taint) && taint.key === notReadyTaint.key && taint.effect === notReadyTaint.effect,
    );
    if (!hasTaint) spec.taints = [...taints, { ...notReadyTaint }];
  },
};
