import { firstDifference, sameValue } from "../../machinery/equality.ts";
import { byteLength, outOfRangeMessage } from "../../machinery/names.ts";
import { checkDnsSubdomain, checkIp, type Errors } from "../../machinery/validation.ts";
import { forbiddenValue, invalidValue, requiredValue, tooLongValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import { qosClass } from "./admission.ts";
import type { Container, ResourceRequirements } from "./container.ts";
import type { PodSpec } from "./spec.ts";
import type { ContainerStatus, PodStatus } from "./status.ts";

type Spec = DeepReadonly<PodSpec>;

const mutableFieldsText = [
  "`spec.containers[*].image`",
  "`spec.initContainers[*].image`",
  "`spec.activeDeadlineSeconds`",
  "`spec.tolerations` (only additions to existing tolerations)",
  "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)",
].join(",");

const maxInt32 = 2 ** 31 - 1;

/**
 * Validates an update to a pod's spec. An update may change images, shorten the deadline, add tolerations and remove
 * scheduling gates.
 */
export function validatePodSpecUpdate(spec: Spec, old: Spec): Errors {
  const errors: Errors = [];
  for (const field of ["containers", "initContainers"] as const) {
    const containers = spec[field] ?? [];
    if (containers.length !== (old[field] ?? []).length)
      return [...errors, forbiddenValue(`spec.${field}`, "pod updates may not add or remove containers")];
    for (const [index, { image = "" }] of containers.entries())
      if (image === "") errors.push(requiredValue(`spec.${field}[${index}].image`));
  }
  const deadlineErrors = validateDeadline(spec.activeDeadlineSeconds, old.activeDeadlineSeconds);
  errors.push(...deadlineErrors);
  if (deadlineErrors.length > 0 && spec.activeDeadlineSeconds !== undefined) return errors;
  errors.push(...validateTolerationsUpdate(spec, old), ...validateGatesUpdate(spec, old));

  // Reset the mutable fields to their old values, so that any remaining difference is a forbidden change.
  const specWithoutAllowedChanges: Spec = {
    ...spec,
    containers: withImagesOf(spec.containers, old.containers),
    initContainers: withImagesOf(spec.initContainers ?? [], old.initContainers ?? []),
    activeDeadlineSeconds: old.activeDeadlineSeconds,
    tolerations: old.tolerations,
    schedulingGates: old.schedulingGates,
    terminationGracePeriodSeconds:
      (old.terminationGracePeriodSeconds ?? 0) < 0 && spec.terminationGracePeriodSeconds === 1
        ? old.terminationGracePeriodSeconds
        : spec.terminationGracePeriodSeconds,
    // While the pod has a scheduling gate, entries may still be added to its node selector.
    nodeSelector: isAllowedNodeSelectorUpdate(spec, old) ? old.nodeSelector : spec.nodeSelector,
  };
  const difference = firstDifference(specWithoutAllowedChanges, old, "spec");
  if (difference !== undefined)
    errors.push(
      forbiddenValue(
        "spec",
        `pod updates may not change fields other than ${mutableFieldsText}\n${difference} differs`,
      ),
    );
  return errors;
}

function withImagesOf(
  containers: readonly DeepReadonly<Container>[],
  old: readonly DeepReadonly<Container>[],
): readonly DeepReadonly<Container>[] {
  return containers.map((container, index) => ({ ...container, image: old[index]?.image }));
}

function isAllowedNodeSelectorUpdate(spec: Spec, old: Spec): boolean {
  if ((old.schedulingGates ?? []).length === 0) return false;
  return Object.entries(old.nodeSelector ?? {}).every(([key, value]) => spec.nodeSelector?.[key] === value);
}

function validateDeadline(deadline: number | bigint | undefined, old: number | bigint | undefined): Errors {
  const path = "spec.activeDeadlineSeconds";
  if (deadline === undefined)
    return old === undefined ? [] : [invalidValue(path, null, "must not update from a positive integer to nil value")];
  if (deadline < 0 || deadline > maxInt32) return [invalidValue(path, deadline, outOfRangeMessage(0, maxInt32))];
  return old !== undefined && old < deadline
    ? [invalidValue(path, deadline, "must be less than or equal to previous value")]
    : [];
}

function validateTolerationsUpdate(spec: Spec, old: Spec): Errors {
  const keepsOldTolerations = (old.tolerations ?? []).every((before) =>
    spec.tolerations?.some((after) => sameValue({ ...before, tolerationSeconds: after.tolerationSeconds }, after)),
  );
  return keepsOldTolerations
    ? []
    : [forbiddenValue("spec.tolerations", "existing toleration can not be modified except its tolerationSeconds")];
}

function validateGatesUpdate(spec: Spec, old: Spec): Errors {
  const oldGateNames = new Set((old.schedulingGates ?? []).map(({ name }) => name));
  return (spec.schedulingGates ?? []).flatMap(({ name }, index) =>
    oldGateNames.has(name)
      ? []
      : [
          forbiddenValue(
            `spec.schedulingGates[${index}].name`,
            `only deletion is allowed, but found new scheduling gate '${name}'`,
          ),
        ],
  );
}

/** Validates the ephemeralcontainers subresource: containers may be added, but not changed or removed. */
export function validateEphemeralContainersUpdate(spec: Spec, old: Spec): Errors {
  const path = "spec.ephemeralContainers";
  const byName = new Map((spec.ephemeralContainers ?? []).map((container) => [container.name, container]));
  return (old.ephemeralContainers ?? []).flatMap((before) => {
    const after = byName.get(before.name);
    if (after === undefined)
      return [forbiddenValue(path, `existing ephemeral containers "${before.name}" may not be removed\n`)];
    const difference = firstDifference(after, before, "");
    return difference === undefined
      ? []
      : [forbiddenValue(path, `existing ephemeral containers "${before.name}" may not be changed\n${difference}`)];
  });
}

/** Validates the resize subresource: only CPU and memory may change, and the QoS class must stay the same. */
export function validateResize(spec: Spec, old: Spec): Errors {
  if (spec.resources !== undefined || old.resources !== undefined)
    return [forbiddenValue("", "pods with pod-level resources cannot be resized")];
  const errors: Errors = [];
  const oldQosClass = qosClass(old);
  if (oldQosClass !== qosClass(spec))
    errors.push(invalidValue("spec", oldQosClass, "Pod QOS Class may not change as a result of resizing"));
  const orderErrors = (["containers", "initContainers"] as const).flatMap((list) =>
    checkContainerOrder(spec, old, list),
  );
  // Stop if the containers do not line up, because the checks below compare them by index.
  if (orderErrors.length > 0) return [...errors, ...orderErrors];
  for (const list of ["containers", "initContainers"] as const)
    for (const [index, { resources }] of (spec[list] ?? []).entries())
      for (const field of ["requests", "limits"] as const)
        for (const name of Object.keys(old[list]?.[index]?.resources?.[field] ?? {}))
          if (!Object.hasOwn(resources?.[field] ?? {}, name))
            errors.push(
              forbiddenValue(`spec.${list}[${index}].resources.${field}`, `resource ${field} cannot be removed`),
            );
  const initContainers = (spec.initContainers ?? []).map((container, index) => {
    const previous = old.initContainers?.[index];
    const comparable = withOldCpuAndMemory(container, previous);
    const path = `spec.initContainers[${index}]`;
    if (!sameValue(comparable, previous))
      errors.push(forbiddenValue(path, "only cpu and memory resources for init or sidecar containers are mutable"));
    const restartsOnResize = container.resizePolicy?.some(({ restartPolicy }) => restartPolicy === "RestartContainer");
    if (restartsOnResize && container.restartPolicy !== "Always" && !sameValue(container, previous))
      errors.push(
        forbiddenValue(path, "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"),
      );
    return comparable;
  });
  const containers = spec.containers.map((container, index) => withOldCpuAndMemory(container, old.containers[index]));
  if (errors.length === 0 && !sameValue({ ...spec, containers, initContainers }, old))
    errors.push(forbiddenValue("spec", "only cpu and memory resources are mutable"));
  return errors;
}

function checkContainerOrder(spec: Spec, old: Spec, list: "containers" | "initContainers"): Errors {
  const after = spec[list] ?? [];
  const before = old[list] ?? [];
  if (after.length !== before.length)
    return [forbiddenValue(`spec.${list}`, `${list} may not be added or removed on resize`)];
  return after.flatMap(({ name }, index) =>
    name === before[index]?.name
      ? []
      : [forbiddenValue(`spec.${list}[${index}].name`, `${list} may not be renamed or reordered on resize`)],
  );
}

/** Returns the container with its old CPU and memory values, so that a comparison shows any other change. */
function withOldCpuAndMemory(
  container: DeepReadonly<Container>,
  old: DeepReadonly<Container> | undefined,
): DeepReadonly<Container> {
  const withoutCpuAndMemory = (
    field: "limits" | "requests",
    requirements: DeepReadonly<ResourceRequirements> | undefined,
  ) => {
    const { cpu: _cpu, memory: _memory, ...others } = { ...requirements?.[field] };
    return others;
  };
  const withOldAmounts = (field: "limits" | "requests") => {
    const quantities = withoutCpuAndMemory(field, container.resources);
    for (const name of ["cpu", "memory"]) {
      const before = old?.resources?.[field]?.[name];
      if (before !== undefined) quantities[name] = before;
    }
    return quantities;
  };
  return {
    ...container,
    resources: { ...container.resources, limits: withOldAmounts("limits"), requests: withOldAmounts("requests") },
  };
}

/**
 * Validates a pod status update. The QoS class may not change, and a terminated container may run again only if its
 * restart policy allows it.
 */
export function validatePodStatusUpdate(
  status: DeepReadonly<PodStatus>,
  old: DeepReadonly<PodStatus>,
  oldSpec: Spec,
): Errors {
  const errors: Errors = [];
  if (status.nominatedNodeName && status.nominatedNodeName !== old.nominatedNodeName)
    errors.push(...checkDnsSubdomain(status.nominatedNodeName, "status.nominatedNodeName"));
  if (status.qosClass !== old.qosClass && old.qosClass !== undefined)
    errors.push(invalidValue("status.qosClass", status.qosClass ?? "", "field is immutable"));
  const fields = ["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"] as const;
  for (const field of fields) {
    const policy = field === "ephemeralContainerStatuses" ? "Never" : oldSpec.restartPolicy;
    const initContainers = field === "initContainerStatuses" ? (oldSpec.initContainers ?? []) : [];
    if (policy === "Always") continue;
    for (const [index, before] of (old[field] ?? []).entries()) {
      const containerSpec = [...oldSpec.containers, ...initContainers].find(({ name }) => name === before.name);
      // Skip a container that has its own restart policy, because that policy overrides the pod's.
      if (containerSpec?.restartPolicy !== undefined || !hasTerminatedPermanently(before, policy)) continue;
      const after = status[field]?.find(({ name }) => name === before.name);
      if (after !== undefined && after.state?.terminated === undefined)
        errors.push(
          forbiddenValue(`status.${field}[${index}].state`, "may not be transitioned to non-terminated state"),
        );
    }
  }
  for (const field of fields)
    for (const [index, container] of (status[field] ?? []).entries())
      errors.push(...validateHealthMessages(container, `status.${field}[${index}]`));
  for (const [index, { ip }] of (status.podIPs ?? []).entries()) errors.push(...checkIp(ip, `status.podIPs[${index}]`));
  return errors;
}

function validateHealthMessages({ allocatedResourcesStatus }: DeepReadonly<ContainerStatus>, path: string): Errors {
  return (allocatedResourcesStatus ?? []).flatMap(({ resources = [] }, statusIndex) =>
    resources.flatMap(({ message }, index) => {
      const at = `${path}.allocatedResourcesStatus[${statusIndex}].resources[${index}].message`;
      if (message === "") return [requiredValue(at, "must be non-empty if specified")];
      return byteLength(message ?? "") > 1024 ? [tooLongValue(at, 1024)] : [];
    }),
  );
}

function hasTerminatedPermanently(status: DeepReadonly<ContainerStatus>, policy: string | undefined): boolean {
  const terminated = status.state?.terminated;
  return terminated !== undefined && !(terminated.exitCode !== 0 && policy === "OnFailure");
}
