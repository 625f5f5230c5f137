/**
 * Lists which zero values (0, false, "") Kubernetes omits from JSON. A protobuf client sends these values even for
 * unset fields, so Wherry must drop them to get the same object as from a JSON client.
 *
 * The rule depends on the field's Go type. In an optional non-pointer field, a zero value usually means "not set" and
 * is dropped. In a pointer field, it is meaningful and is kept. Only Kubernetes' Go source has this information, so it
 * is copied here. Each table maps a type name to space-separated field names. `scripts/api_gaps.ts` compares the tables
 * with k8s.io/api.
 */

/** Optional numbers and booleans whose zero value is dropped, because they are not pointers. */
const nonPointerScalars: Readonly<Record<string, string>> = {
  "io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicyStatus": "observedGeneration",
  "io.k8s.api.admissionregistration.v1beta1.ValidatingAdmissionPolicyStatus": "observedGeneration",
  "io.k8s.api.apps.v1.DaemonSetSpec": "minReadySeconds",
  "io.k8s.api.apps.v1.DaemonSetStatus": "numberAvailable numberUnavailable observedGeneration updatedNumberScheduled",
  "io.k8s.api.apps.v1.DeploymentSpec": "minReadySeconds paused",
  "io.k8s.api.apps.v1.DeploymentStatus":
    "availableReplicas observedGeneration readyReplicas replicas unavailableReplicas updatedReplicas",
  "io.k8s.api.apps.v1.ReplicaSetSpec": "minReadySeconds",
  "io.k8s.api.apps.v1.ReplicaSetStatus": "availableReplicas fullyLabeledReplicas observedGeneration readyReplicas",
  "io.k8s.api.apps.v1.StatefulSetSpec": "minReadySeconds",
  "io.k8s.api.apps.v1.StatefulSetStatus": "currentReplicas observedGeneration readyReplicas updatedReplicas",
  "io.k8s.api.authentication.v1.TokenReviewStatus": "authenticated",
  "io.k8s.api.authorization.v1.SubjectAccessReviewStatus": "denied",
  "io.k8s.api.autoscaling.v1.ScaleSpec": "replicas",
  "io.k8s.api.autoscaling.v2.HorizontalPodAutoscalerStatus": "currentReplicas",
  "io.k8s.api.batch.v1.JobStatus": "active failed succeeded",
  "io.k8s.api.core.v1.AWSElasticBlockStoreVolumeSource": "partition readOnly",
  "io.k8s.api.core.v1.AzureFilePersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.AzureFileVolumeSource": "readOnly",
  "io.k8s.api.core.v1.CSIPersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.CephFSPersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.CephFSVolumeSource": "readOnly",
  "io.k8s.api.core.v1.CinderPersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.CinderVolumeSource": "readOnly",
  "io.k8s.api.core.v1.Container": "stdin stdinOnce tty",
  "io.k8s.api.core.v1.ContainerImage": "sizeBytes",
  "io.k8s.api.core.v1.ContainerPort": "hostPort",
  "io.k8s.api.core.v1.ContainerStateTerminated": "signal",
  "io.k8s.api.core.v1.EphemeralContainer": "stdin stdinOnce tty",
  "io.k8s.api.core.v1.Event": "count",
  "io.k8s.api.core.v1.EventSeries": "count",
  "io.k8s.api.core.v1.FCVolumeSource": "readOnly",
  "io.k8s.api.core.v1.FlexPersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.FlexVolumeSource": "readOnly",
  "io.k8s.api.core.v1.GCEPersistentDiskVolumeSource": "partition readOnly",
  "io.k8s.api.core.v1.GlusterfsPersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.GlusterfsVolumeSource": "readOnly",
  "io.k8s.api.core.v1.ISCSIPersistentVolumeSource": "chapAuthDiscovery chapAuthSession readOnly",
  "io.k8s.api.core.v1.ISCSIVolumeSource": "chapAuthDiscovery chapAuthSession readOnly",
  "io.k8s.api.core.v1.NFSVolumeSource": "readOnly",
  "io.k8s.api.core.v1.NodeSpec": "unschedulable",
  "io.k8s.api.core.v1.PersistentVolumeClaimVolumeSource": "readOnly",
  "io.k8s.api.core.v1.PodCondition": "observedGeneration",
  "io.k8s.api.core.v1.PodSpec": "hostIPC hostNetwork hostPID",
  "io.k8s.api.core.v1.PodStatus": "observedGeneration",
  "io.k8s.api.core.v1.PortworxVolumeSource": "readOnly",
  "io.k8s.api.core.v1.Probe": "failureThreshold initialDelaySeconds periodSeconds successThreshold timeoutSeconds",
  "io.k8s.api.core.v1.QuobyteVolumeSource": "readOnly",
  "io.k8s.api.core.v1.RBDPersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.RBDVolumeSource": "readOnly",
  "io.k8s.api.core.v1.ReplicationControllerSpec": "minReadySeconds",
  "io.k8s.api.core.v1.ReplicationControllerStatus":
    "availableReplicas fullyLabeledReplicas observedGeneration readyReplicas",
  "io.k8s.api.core.v1.ScaleIOPersistentVolumeSource": "readOnly sslEnabled",
  "io.k8s.api.core.v1.ScaleIOVolumeSource": "readOnly sslEnabled",
  "io.k8s.api.core.v1.ServicePort": "nodePort",
  "io.k8s.api.core.v1.ServiceSpec": "healthCheckNodePort publishNotReadyAddresses",
  "io.k8s.api.core.v1.StorageOSPersistentVolumeSource": "readOnly",
  "io.k8s.api.core.v1.StorageOSVolumeSource": "readOnly",
  "io.k8s.api.core.v1.VolumeMount": "readOnly",
  "io.k8s.api.core.v1.VolumeMountStatus": "readOnly",
  "io.k8s.api.events.v1.Event": "deprecatedCount",
  "io.k8s.api.flowcontrol.v1.ResourcePolicyRule": "clusterScope",
  "io.k8s.api.networking.v1.ServiceBackendPort": "number",
  "io.k8s.api.policy.v1.PodDisruptionBudgetStatus": "observedGeneration",
  "io.k8s.api.resource.v1.DeviceSubRequest": "count",
  "io.k8s.api.resource.v1.ExactDeviceRequest": "count",
  "io.k8s.api.scheduling.v1.PriorityClass": "globalDefault",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceColumnDefinition": "priority",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionCondition": "observedGeneration",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionSpec": "preserveUnknownFields",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionStatus": "observedGeneration",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionVersion": "deprecated",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps":
    "exclusiveMaximum exclusiveMinimum nullable uniqueItems x-kubernetes-embedded-resource x-kubernetes-int-or-string",
  "io.k8s.apimachinery.pkg.apis.meta.v1.Condition": "observedGeneration",
  "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta": "generation",
  "io.k8s.apimachinery.pkg.apis.meta.v1.Status": "code",
  "io.k8s.apimachinery.pkg.apis.meta.v1.StatusDetails": "retryAfterSeconds",
  "io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIServiceSpec": "insecureSkipTLSVerify",
};

/** Optional strings that are kept even if empty, because they are pointers or are always serialized. */
const keptStrings: Readonly<Record<string, string>> = {
  "io.k8s.api.admissionregistration.v1.MatchResources": "matchPolicy",
  "io.k8s.api.admissionregistration.v1.MutatingAdmissionPolicySpec": "failurePolicy",
  "io.k8s.api.admissionregistration.v1.MutatingWebhook": "failurePolicy matchPolicy reinvocationPolicy",
  "io.k8s.api.admissionregistration.v1.NamedRuleWithOperations": "scope",
  "io.k8s.api.admissionregistration.v1.ParamRef": "parameterNotFoundAction",
  "io.k8s.api.admissionregistration.v1.RuleWithOperations": "scope",
  "io.k8s.api.admissionregistration.v1.ServiceReference": "path",
  "io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicySpec": "failurePolicy",
  "io.k8s.api.admissionregistration.v1.ValidatingWebhook": "failurePolicy matchPolicy",
  "io.k8s.api.admissionregistration.v1.Validation": "reason",
  "io.k8s.api.admissionregistration.v1.WebhookClientConfig": "url",
  "io.k8s.api.admissionregistration.v1beta1.MatchResources": "matchPolicy",
  "io.k8s.api.admissionregistration.v1beta1.MutatingAdmissionPolicySpec": "failurePolicy",
  "io.k8s.api.admissionregistration.v1beta1.MutatingWebhook":
    "failurePolicy matchPolicy reinvocationPolicy sideEffects",
  "io.k8s.api.admissionregistration.v1beta1.NamedRuleWithOperations": "scope",
  "io.k8s.api.admissionregistration.v1beta1.ParamRef": "parameterNotFoundAction",
  "io.k8s.api.admissionregistration.v1beta1.ServiceReference": "path",
  "io.k8s.api.admissionregistration.v1beta1.ValidatingAdmissionPolicySpec": "failurePolicy",
  "io.k8s.api.admissionregistration.v1beta1.ValidatingWebhook": "failurePolicy matchPolicy sideEffects",
  "io.k8s.api.admissionregistration.v1beta1.Validation": "reason",
  "io.k8s.api.admissionregistration.v1beta1.WebhookClientConfig": "url",
  "io.k8s.api.apps.v1.StatefulSetSpec": "serviceName",
  "io.k8s.api.autoscaling.v2.HPAScalingRules": "selectPolicy",
  "io.k8s.api.batch.v1.CronJobSpec": "timeZone",
  "io.k8s.api.batch.v1.JobSpec": "completionMode managedBy podReplacementPolicy",
  "io.k8s.api.batch.v1.JobStatus": "failedIndexes",
  "io.k8s.api.batch.v1.PodFailurePolicyOnExitCodesRequirement": "containerName",
  "io.k8s.api.batch.v1.PodFailurePolicyOnPodConditionsPattern": "status",
  "io.k8s.api.batch.v1.SuccessPolicyRule": "succeededIndexes",
  "io.k8s.api.coordination.v1.LeaseSpec": "holderIdentity preferredHolder strategy",
  "io.k8s.api.core.v1.AppArmorProfile": "localhostProfile",
  "io.k8s.api.core.v1.AzureDiskVolumeSource": "cachingMode fsType kind",
  "io.k8s.api.core.v1.AzureFilePersistentVolumeSource": "secretNamespace",
  "io.k8s.api.core.v1.CSIVolumeSource": "fsType",
  "io.k8s.api.core.v1.ClusterTrustBundleProjection": "name signerName",
  "io.k8s.api.core.v1.Container": "restartPolicy",
  "io.k8s.api.core.v1.ContainerStatus": "stopSignal",
  "io.k8s.api.core.v1.EndpointAddress": "nodeName",
  "io.k8s.api.core.v1.EndpointPort": "appProtocol",
  "io.k8s.api.core.v1.EphemeralContainer": "restartPolicy",
  "io.k8s.api.core.v1.Event": "reportingComponent reportingInstance",
  "io.k8s.api.core.v1.GRPCAction": "mode service",
  "io.k8s.api.core.v1.GlusterfsPersistentVolumeSource": "endpointsNamespace",
  "io.k8s.api.core.v1.HTTPGetAction": "protocol",
  "io.k8s.api.core.v1.HostPathVolumeSource": "type",
  "io.k8s.api.core.v1.ISCSIPersistentVolumeSource": "initiatorName",
  "io.k8s.api.core.v1.ISCSIVolumeSource": "initiatorName",
  "io.k8s.api.core.v1.Lifecycle": "stopSignal",
  "io.k8s.api.core.v1.LoadBalancerIngress": "ipMode",
  "io.k8s.api.core.v1.LocalVolumeSource": "fsType",
  "io.k8s.api.core.v1.NodeRuntimeHandler": "name",
  "io.k8s.api.core.v1.PersistentVolumeClaimSpec": "storageClassName volumeAttributesClassName volumeMode",
  "io.k8s.api.core.v1.PersistentVolumeClaimStatus": "currentVolumeAttributesClassName",
  "io.k8s.api.core.v1.PersistentVolumeSpec": "volumeAttributesClassName volumeMode",
  "io.k8s.api.core.v1.PodDNSConfigOption": "value",
  "io.k8s.api.core.v1.PodResourceClaim": "resourceClaimName resourceClaimTemplateName",
  "io.k8s.api.core.v1.PodResourceClaimStatus": "resourceClaimName",
  "io.k8s.api.core.v1.PodSchedulingGroup": "podGroupName",
  "io.k8s.api.core.v1.PodSecurityContext": "fsGroupChangePolicy seLinuxChangePolicy supplementalGroupsPolicy",
  "io.k8s.api.core.v1.PodSpec": "hostnameOverride preemptionPolicy runtimeClassName",
  "io.k8s.api.core.v1.PortStatus": "error",
  "io.k8s.api.core.v1.ResourceHealth": "message",
  "io.k8s.api.core.v1.SeccompProfile": "localhostProfile",
  "io.k8s.api.core.v1.SecurityContext": "procMount",
  "io.k8s.api.core.v1.ServicePort": "appProtocol",
  "io.k8s.api.core.v1.ServiceSpec": "internalTrafficPolicy ipFamilyPolicy loadBalancerClass trafficDistribution",
  "io.k8s.api.core.v1.TopologySpreadConstraint": "nodeAffinityPolicy nodeTaintsPolicy",
  "io.k8s.api.core.v1.TypedLocalObjectReference": "apiGroup",
  "io.k8s.api.core.v1.TypedObjectReference": "apiGroup namespace",
  "io.k8s.api.core.v1.VolumeMount": "mountPropagation recursiveReadOnly",
  "io.k8s.api.core.v1.VolumeMountStatus": "recursiveReadOnly",
  "io.k8s.api.core.v1.WindowsSecurityContextOptions": "gmsaCredentialSpec gmsaCredentialSpecName runAsUserName",
  "io.k8s.api.discovery.v1.Endpoint": "hostname nodeName zone",
  "io.k8s.api.discovery.v1.EndpointPort": "appProtocol name protocol",
  "io.k8s.api.networking.v1.IngressClassParametersReference": "apiGroup namespace scope",
  "io.k8s.api.networking.v1.IngressPortStatus": "error",
  "io.k8s.api.networking.v1.IngressSpec": "ingressClassName",
  "io.k8s.api.networking.v1.NetworkPolicyPort": "protocol",
  "io.k8s.api.policy.v1.PodDisruptionBudgetSpec": "unhealthyPodEvictionPolicy",
  "io.k8s.api.resource.v1.AllocatedDeviceStatus": "shareID",
  "io.k8s.api.resource.v1.Device": "nodeName",
  "io.k8s.api.resource.v1.DeviceAttribute": "string version",
  "io.k8s.api.resource.v1.DeviceClassSpec": "extendedResourceName",
  "io.k8s.api.resource.v1.DeviceConstraint": "distinctAttribute matchAttribute",
  "io.k8s.api.resource.v1.DeviceRequestAllocationResult": "shareID",
  "io.k8s.api.resource.v1.DeviceTaintSelector": "device driver pool",
  "io.k8s.api.resource.v1.NodeAllocatableMapping": "capacityKey",
  "io.k8s.api.resource.v1.ResourceSliceSpec": "nodeName partitionTypeAttribute",
  "io.k8s.api.scheduling.v1.PriorityClass": "preemptionPolicy",
  "io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupResourceClaim": "resourceClaimName resourceClaimTemplateName",
  "io.k8s.api.storage.v1.CSIDriverSpec": "fsGroupPolicy",
  "io.k8s.api.storage.v1.StorageClass": "reclaimPolicy volumeBindingMode",
  "io.k8s.api.storage.v1.StorageHealthCondition": "accessMode volumeMode",
  "io.k8s.api.storage.v1.VolumeAttachmentSource": "persistentVolumeName",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionVersion": "deprecationWarning",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceSubresourceScale": "labelSelectorPath",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps":
    "$ref x-kubernetes-list-type x-kubernetes-map-type",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.ServiceReference": "path",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.ValidationRule": "reason",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.WebhookClientConfig": "url",
  "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions": "propagationPolicy",
  "io.k8s.apimachinery.pkg.apis.meta.v1.Preconditions": "resourceVersion uid",
};

/**
 * Optional lists that are serialized even if empty. managedFields is also listed, because a client resets it by sending
 * an empty list.
 */
const keptLists: Readonly<Record<string, string>> = {
  "io.k8s.api.autoscaling.v2.HorizontalPodAutoscalerStatus": "currentMetrics",
  "io.k8s.api.core.v1.ContainerImage": "names",
  "io.k8s.api.core.v1.ProjectedVolumeSource": "sources",
  "io.k8s.api.discovery.v1.EndpointSlice": "ports",
  "io.k8s.api.flowcontrol.v1.ResourcePolicyRule": "namespaces",
  "io.k8s.api.rbac.v1.ClusterRole": "rules",
  "io.k8s.api.rbac.v1.Role": "rules",
  "io.k8s.api.resource.v1.AllocatedDeviceStatus": "conditions",
  "io.k8s.api.resource.v1.DeviceClaim": "requests",
  "io.k8s.api.storage.v1.CSINodeDriver": "topologyKeys",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionStatus":
    "conditions storedVersions",
  "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta": "managedFields",
};

/**
 * Whether a zero value (0, false, "", an empty list or map) in this optional field means "not set". Unlike an empty
 * map, an empty struct is never omitted, because it can be meaningful, as in `emptyDir: {}`.
 */
export function omitsZero(messageName: string, field: string, type: string): boolean {
  const isListedIn = (table: Readonly<Record<string, string>>) =>
    table[messageName]?.split(" ").includes(field) === true;
  switch (type) {
    case "string":
      return !isListedIn(keptStrings);
    case "list":
    case "map":
      return !isListedIn(keptLists);
    case "bytes":
      return true;
    case "boolean":
    case "int32":
    case "int64":
    case "double":
      return isListedIn(nonPointerScalars);
    default:
      return false;
  }
}

/** Whether the value is 0, false, "", [] or {}. */
export function isZero(value: unknown): boolean {
  if (typeof value === "object" && value !== null) {
    for (const _ in value) return false;
    return true;
  }
  return value === 0 || value === false || value === "";
}
