import { connectVerbs, defineKind } from "../kind.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";
import { preparePod, preparePodUpdate, qosClass } from "./pod/admission.ts";
import { validateAppArmorAnnotations } from "./pod/app_armor.ts";
import { podColumns } from "./pod/columns.ts";
import { defaultPod } from "./pod/defaults.ts";
import { PodSpec } from "./pod/spec.ts";
import { PodStatus } from "./pod/status.ts";
import {
  validateEphemeralContainersUpdate,
  validatePodSpecUpdate,
  validatePodStatusUpdate,
  validateResize,
} from "./pod/update.ts";
import { validateNewPod, validatePodSpec } from "./pod/validation.ts";
import { podWarnings } from "./pod/warnings.ts";

export { ContainerState, ContainerStatus, PodCondition } from "./pod/status.ts";

export const Pod = message("io.k8s.api.core.v1.Pod", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, PodSpec),
  status: optional(3, PodStatus),
});
export type Pod = Infer<typeof Pod>;

export const podKind = defineKind<typeof Pod>({
  group: "",
  version: "v1",
  kind: "Pod",
  plural: "pods",
  singular: "pod",
  returnsDeletedObject: true,
  shortNames: ["po"],
  categories: ["all"],
  namespaced: true,
  schema: Pod,
  status: true,
  generation: true,
  subresources: [
    { name: "attach", group: "", version: "v1", kind: "PodAttachOptions", verbs: ["create", "get"] },
    { name: "binding", group: "", version: "v1", kind: "Binding", verbs: ["create"] },
    { name: "ephemeralcontainers", group: "", version: "v1", kind: "Pod", verbs: ["get", "patch", "update"] },
    { name: "eviction", group: "policy", version: "v1", kind: "Eviction", verbs: ["create"] },
    { name: "exec", group: "", version: "v1", kind: "PodExecOptions", verbs: ["create", "get"] },
    { name: "log", group: "", version: "v1", kind: "Pod", verbs: ["get"] },
    { name: "portforward", group: "", version: "v1", kind: "PodPortForwardOptions", verbs: ["create", "get"] },
    { name: "proxy", group: "", version: "v1", kind: "PodProxyOptions", verbs: connectVerbs },
    { name: "resize", group: "", version: "v1", kind: "Pod", verbs: ["get", "patch", "update"] },
  ],
  columns: podColumns,
  selectableFields: {
    "spec.hostNetwork": (pod) => String(pod.spec.hostNetwork ?? false),
    "spec.nodeName": (pod) => pod.spec.nodeName ?? "",
    "spec.restartPolicy": (pod) => pod.spec.restartPolicy ?? "",
    "spec.schedulerName": (pod) => pod.spec.schedulerName ?? "",
    "spec.serviceAccountName": (pod) => pod.spec.serviceAccountName ?? "",
    "status.nominatedNodeName": (pod) => pod.status.nominatedNodeName ?? "",
    "status.phase": (pod) => pod.status.phase ?? "",
    "status.podIP": (pod) => pod.status.podIP ?? "",
  },
  gracePeriodSeconds(pod) {
    // A pod that is unscheduled or has terminated has no containers to stop, so it is deleted immediately.
    if ((pod.spec.nodeName ?? "") === "" || pod.status.phase === "Succeeded" || pod.status.phase === "Failed")
      return undefined;
    const seconds = Number(pod.spec.terminationGracePeriodSeconds ?? 30);
    // A StatefulSet's pod gets at least one second, so that its node confirms termination before the replacement
    // starts. Kubernetes allows 0 here, at the risk that both pods run at once.
    const isStatefulSetPod = pod.metadata.ownerReferences?.some(
      ({ kind, controller }) => controller && kind === "StatefulSet",
    );
    return seconds < 0 || (seconds === 0 && isStatefulSetPod) ? 1 : seconds;
  },
  defaults(pod) {
    defaultPod(pod);
    // The QoS class is derived from the spec and never changes, so it is filled in if a status omits it.
    if (pod.status !== undefined && pod.spec !== undefined) pod.status.qosClass ||= qosClass(pod.spec);
  },
  prepareForCreate: preparePod,
  prepareForUpdate: preparePodUpdate,
  validate({ metadata, spec = { containers: [] } }, { old, subresource }) {
    const errors = validatePodSpec(spec, "spec", /* isPod */ true);
    if (old === undefined)
      return [...errors, ...validateNewPod(spec), ...validateAppArmorAnnotations(spec, metadata?.annotations)];
    if (subresource === "ephemeralcontainers") return [...errors, ...validateEphemeralContainersUpdate(spec, old.spec)];
    const validateUpdate = subresource === "resize" ? validateResize : validatePodSpecUpdate;
    return [...errors, ...validateUpdate(spec, old.spec)];
  },
  validateStatus({ status = {} }, { old }) {
    return old === undefined ? [] : validatePodStatusUpdate(status, old.status, old.spec);
  },
  warnings: podWarnings,
});
