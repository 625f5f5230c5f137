import type { Field, Message, Type } from "../schema.ts";

/**
 * Maps fields to their named Go types, such as v1.RestartPolicy. Kubernetes' error messages contain these type names,
 * and users search for those messages. The Go type of any other field is derived from the schema.
 */
const namedTypes: Readonly<Record<string, string>> = {
  "ObjectMeta.uid": "types.UID",
  "OwnerReference.uid": "types.UID",
  "ObjectReference.uid": "types.UID",
  "LabelSelectorRequirement.operator": "v1.LabelSelectorOperator",
  "ManagedFieldsEntry.operation": "v1.ManagedFieldsOperationType",
  "Condition.status": "v1.ConditionStatus",
  "PodSpec.restartPolicy": "v1.RestartPolicy",
  "PodSpec.dnsPolicy": "v1.DNSPolicy",
  "PodSpec.preemptionPolicy": "v1.PreemptionPolicy",
  "PodSpec.nodeSelector": "map[string]string",
  "PodSpec.overhead": "v1.ResourceList",
  "PodStatus.phase": "v1.PodPhase",
  "PodStatus.qosClass": "v1.PodQOSClass",
  "Container.imagePullPolicy": "v1.PullPolicy",
  "Container.restartPolicy": "v1.ContainerRestartPolicy",
  "Container.terminationMessagePolicy": "v1.TerminationMessagePolicy",
  "EphemeralContainer.imagePullPolicy": "v1.PullPolicy",
  "EphemeralContainer.restartPolicy": "v1.ContainerRestartPolicy",
  "EphemeralContainer.terminationMessagePolicy": "v1.TerminationMessagePolicy",
  "ContainerPort.protocol": "v1.Protocol",
  "ResourceRequirements.limits": "v1.ResourceList",
  "ResourceRequirements.requests": "v1.ResourceList",
  "HTTPGetAction.scheme": "v1.URIScheme",
  "Toleration.effect": "v1.TaintEffect",
  "Toleration.operator": "v1.TolerationOperator",
  "Taint.effect": "v1.TaintEffect",
  "NodeSelectorRequirement.operator": "v1.NodeSelectorOperator",
  "EmptyDirVolumeSource.medium": "v1.StorageMedium",
  "HostPathVolumeSource.type": "v1.HostPathType",
  "ServiceSpec.type": "v1.ServiceType",
  "ServiceSpec.sessionAffinity": "v1.ServiceAffinity",
  "ServiceSpec.externalTrafficPolicy": "v1.ServiceExternalTrafficPolicy",
  "ServiceSpec.internalTrafficPolicy": "v1.ServiceInternalTrafficPolicy",
  "ServiceSpec.ipFamilyPolicy": "v1.IPFamilyPolicy",
  "ServicePort.protocol": "v1.Protocol",
  "EndpointPort.protocol": "v1.Protocol",
  "EndpointSlice.addressType": "v1.AddressType",
  "NamespaceStatus.phase": "v1.NamespacePhase",
  "NodeStatus.capacity": "v1.ResourceList",
  "NodeStatus.allocatable": "v1.ResourceList",
  "Secret.type": "v1.SecretType",
  "DeploymentStrategy.type": "v1.DeploymentStrategyType",
  "StatefulSetSpec.podManagementPolicy": "v1.PodManagementPolicyType",
  "StatefulSetUpdateStrategy.type": "v1.StatefulSetUpdateStrategyType",
  "DaemonSetUpdateStrategy.type": "v1.DaemonSetUpdateStrategyType",
  "JobSpec.completionMode": "v1.CompletionMode",
  "JobSpec.podReplacementPolicy": "v1.PodReplacementPolicy",
  "CronJobSpec.concurrencyPolicy": "v1.ConcurrencyPolicy",
  "PodDisruptionBudgetSpec.unhealthyPodEvictionPolicy": "v1.UnhealthyPodEvictionPolicyType",
  "PersistentVolumeSpec.capacity": "v1.ResourceList",
  "PersistentVolumeSpec.persistentVolumeReclaimPolicy": "v1.PersistentVolumeReclaimPolicy",
  "PersistentVolumeSpec.volumeMode": "v1.PersistentVolumeMode",
  "PersistentVolumeClaimSpec.volumeMode": "v1.PersistentVolumeMode",
  "VolumeResourceRequirements.limits": "v1.ResourceList",
  "VolumeResourceRequirements.requests": "v1.ResourceList",
  "MetricSpec.type": "v2.MetricSourceType",
  "MetricTarget.type": "v2.MetricTargetType",
  "HTTPIngressPath.pathType": "v1.PathType",
  "NetworkPolicyPort.protocol": "v1.Protocol",
  "NetworkPolicySpec.policyTypes": "[]v1.PolicyType",
  "StorageClass.reclaimPolicy": "v1.PersistentVolumeReclaimPolicy",
  "StorageClass.volumeBindingMode": "v1.VolumeBindingMode",
  "CSIDriverSpec.fsGroupPolicy": "v1.FSGroupPolicy",
  "CSIDriverSpec.volumeLifecycleModes": "[]v1.VolumeLifecycleMode",
  "PriorityClass.preemptionPolicy": "v1.PreemptionPolicy",
};

const goScalarTypes: Readonly<Record<string, string>> = {
  string: "string",
  int32: "int32",
  int64: "int64",
  double: "float64",
  boolean: "bool",
  bytes: "[]uint8",
  quantity: "resource.Quantity",
  intOrString: "int32",
  time: "string",
  microTime: "string",
  duration: "string",
  fieldsV1: "v1.FieldsV1",
  any: "runtime.RawExtension",
  json: "v1.JSON",
};

/** Returns "Container" for "io.k8s.api.core.v1.Container". */
export function shortName(message: Message): string {
  return message.name.slice(message.name.lastIndexOf(".") + 1);
}

/** Returns "v2" for "io.k8s.api.autoscaling.v2.MetricSpec". */
function versionOf({ name }: Message): string {
  return name.split(".").at(-2) ?? "v1";
}

export function goType(type: Type): string {
  switch (type.type) {
    case "message":
      return `${versionOf(type)}.${shortName(type)}`;
    case "list":
      return `[]${goType(type.item)}`;
    case "map":
      return `map[string]${goType(type.value)}`;
    default:
      return goScalarTypes[type.type] ?? type.type;
  }
}

export function goFieldType(owner: Message, name: string, type: Type): string {
  return namedTypes[`${shortName(owner)}.${name}`] ?? goType(type);
}

/**
 * Required fields that are pointers in Go. Unlike other required fields, they are not filled with a zero value if they
 * are missing. Validation then reports "Required value" instead of an error about an empty object.
 */
const requiredPointerFields: ReadonlySet<string> = new Set([
  "DeploymentSpec.selector",
  "IPAddressSpec.parentRef",
  "ReplicaSetSpec.selector",
  "StatefulSetSpec.selector",
  "DaemonSetSpec.selector",
  "ScaleIOPersistentVolumeSource.secretRef",
  "ScaleIOVolumeSource.secretRef",
]);

/** Returns a factory for the Go zero value of a required field, or undefined if the field stays absent. */
export function zeroValueFactory(owner: Message, name: string, field: Field, type: Type): (() => unknown) | undefined {
  if (!field.required || requiredPointerFields.has(`${shortName(owner)}.${name}`)) return undefined;
  switch (type.type) {
    case "message":
    case "map":
      return () => ({});
    case "list":
      return () => [];
    case "int32":
    case "int64":
    case "double":
    case "intOrString":
      return () => 0;
    case "boolean":
      return () => false;
    case "string":
    case "bytes":
      return () => "";
    case "quantity":
      return () => "0";
    default:
      return undefined;
  }
}
