import { addDefaultTolerations } from "../../kinds/core/pod/admission.ts";
import { isRecord } from "../../lib/record.ts";
import type { AdmissionPlugin } from "./admission.ts";
import { newPodSpec } from "./new_pod.ts";

const notReady = { key: "node.kubernetes.io/not-ready", effect: "NoSchedule" };

/** Pods stay five minutes on a node that is not heard of. Written here so that webhooks see it. */
export const defaultTolerationSeconds: AdmissionPlugin = {
  name: "DefaultTolerationSeconds",
  mutate(request) {
    const spec = newPodSpec(request);
    if (spec !== undefined) addDefaultTolerations(spec);
  },
};

/** No pod is sent to a new node before that is ready. */
export const taintNewNodes: AdmissionPlugin = {
  name: "TaintNodesByCondition",
  mutate({ kind, operation, subresource, object }) {
    if (kind.group !== "" || kind.plural !== "nodes" || operation !== "CREATE" || subresource !== undefined) return;
    const spec = isRecord(object?.spec) ? object.spec : undefined;
    if (spec === undefined) return;
    const taints: unknown[] = Array.isArray(spec.taints) ? spec.taints : [];
    const known = taints.some(
      (taint) => isRecord(taint) && taint.key === notReady.key && taint.effect === notReady.effect,
    );
    if (!known) spec.taints = [...taints, { ...notReady }];
  },
};
