import {
  mutatingAdmissionPolicyKind,
  mutatingAdmissionPolicyV1Kind,
} from "./admissionregistration/mutating_admission_policy.ts";
import {
  mutatingAdmissionPolicyBindingKind,
  mutatingAdmissionPolicyBindingV1Kind,
} from "./admissionregistration/mutating_admission_policy_binding.ts";
import { mutatingWebhookConfigurationKind } from "./admissionregistration/mutating_webhook_configuration.ts";
import { validatingAdmissionPolicyKind } from "./admissionregistration/validating_admission_policy.ts";
import { validatingAdmissionPolicyBindingKind } from "./admissionregistration/validating_admission_policy_binding.ts";
import { validatingWebhookConfigurationKind } from "./admissionregistration/validating_webhook_configuration.ts";
import { customResourceDefinitionKind } from "./apiextensions/custom_resource_definition.ts";
import { apiServiceKind } from "./apiregistration/api_service.ts";
import { controllerRevisionKind } from "./apps/controller_revision.ts";
import { daemonSetKind } from "./apps/daemon_set.ts";
import { deploymentKind } from "./apps/deployment.ts";
import { replicaSetKind } from "./apps/replica_set.ts";
import { statefulSetKind } from "./apps/stateful_set.ts";
import { selfSubjectReviewKind } from "./authentication/self_subject_review.ts";
import { tokenReviewKind } from "./authentication/token_review.ts";
import { localSubjectAccessReviewKind } from "./authorization/local_subject_access_review.ts";
import { selfSubjectAccessReviewKind } from "./authorization/self_subject_access_review.ts";
import { selfSubjectRulesReviewKind } from "./authorization/self_subject_rules_review.ts";
import { subjectAccessReviewKind } from "./authorization/subject_access_review.ts";
import { horizontalPodAutoscalerKind, horizontalPodAutoscalerV1Kind } from "./autoscaling/horizontal_pod_autoscaler.ts";
import { cronJobKind } from "./batch/cron_job.ts";
import { jobKind } from "./batch/job.ts";
import { certificateSigningRequestKind } from "./certificates/certificate_signing_request.ts";
import { clusterTrustBundleKind } from "./certificates/cluster_trust_bundle.ts";
import { podCertificateRequestKind } from "./certificates/pod_certificate_request.ts";
import { leaseKind } from "./coordination/lease.ts";
import { bindingKind } from "./core/binding.ts";
import { componentStatusKind } from "./core/component_status.ts";
import { configMapKind } from "./core/config_map.ts";
import { endpointsKind } from "./core/endpoints.ts";
import { eventKind } from "./core/event.ts";
import { limitRangeKind } from "./core/limit_range.ts";
import { namespaceKind } from "./core/namespace.ts";
import { nodeKind } from "./core/node.ts";
import { persistentVolumeKind } from "./core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "./core/persistent_volume_claim.ts";
import { podKind } from "./core/pod.ts";
import { podTemplateKind } from "./core/pod_template.ts";
import { replicationControllerKind } from "./core/replication_controller.ts";
import { resourceQuotaKind } from "./core/resource_quota.ts";
import { secretKind } from "./core/secret.ts";
import { serviceKind } from "./core/service.ts";
import { serviceAccountKind } from "./core/service_account.ts";
import { endpointSliceKind } from "./discovery/endpoint_slice.ts";
import { eventsV1EventKind } from "./events/event.ts";
import { flowSchemaKind } from "./flowcontrol/flow_schema.ts";
import { priorityLevelConfigurationKind } from "./flowcontrol/priority_level_configuration.ts";
import type { AnyKind } from "./kind.ts";
import { nodeMetricsKind, podMetricsKind } from "./metrics/usage.ts";
import { ingressKind } from "./networking/ingress.ts";
import { ingressClassKind } from "./networking/ingress_class.ts";
import { ipAddressKind } from "./networking/ip_address.ts";
import { networkPolicyKind } from "./networking/network_policy.ts";
import { serviceCidrKind } from "./networking/service_cidr.ts";
import { runtimeClassKind } from "./node/runtime_class.ts";
import { podDisruptionBudgetKind } from "./policy/pod_disruption_budget.ts";
import { clusterRoleKind } from "./rbac/cluster_role.ts";
import { clusterRoleBindingKind } from "./rbac/cluster_role_binding.ts";
import { roleKind } from "./rbac/role.ts";
import { roleBindingKind } from "./rbac/role_binding.ts";
import { deviceClassKind } from "./resource/device_class.ts";
import { deviceTaintRuleKind } from "./resource/device_taint_rule.ts";
import { resourceClaimKind } from "./resource/resource_claim.ts";
import { resourceClaimTemplateKind } from "./resource/resource_claim_template.ts";
import { resourceSliceKind } from "./resource/resource_slice.ts";
import { priorityClassKind } from "./scheduling/priority_class.ts";
import { csiDriverKind } from "./storage/csi_driver.ts";
import { csiNodeKind } from "./storage/csi_node.ts";
import { csiStorageCapacityKind } from "./storage/csi_storage_capacity.ts";
import { storageClassKind } from "./storage/storage_class.ts";
import { volumeAttachmentKind } from "./storage/volume_attachment.ts";
import { volumeAttributesClassKind } from "./storage/volume_attributes_class.ts";
import { storageVersionMigrationKind } from "./storagemigration/storage_version_migration.ts";

/** All kinds that the server serves. To add a kind, create its file and list it here. */
export const allKinds: readonly AnyKind[] = [
  podKind,
  nodeKind,
  namespaceKind,
  serviceKind,
  endpointsKind,
  configMapKind,
  secretKind,
  serviceAccountKind,
  eventKind,
  bindingKind,
  replicaSetKind,
  deploymentKind,
  statefulSetKind,
  daemonSetKind,
  replicationControllerKind,
  jobKind,
  cronJobKind,
  horizontalPodAutoscalerKind,
  horizontalPodAutoscalerV1Kind,
  podDisruptionBudgetKind,
  persistentVolumeKind,
  persistentVolumeClaimKind,
  podTemplateKind,
  controllerRevisionKind,
  componentStatusKind,
  endpointSliceKind,
  leaseKind,
  limitRangeKind,
  resourceQuotaKind,
  mutatingWebhookConfigurationKind,
  validatingWebhookConfigurationKind,
  certificateSigningRequestKind,
  clusterTrustBundleKind,
  podCertificateRequestKind,
  tokenReviewKind,
  selfSubjectReviewKind,
  subjectAccessReviewKind,
  localSubjectAccessReviewKind,
  selfSubjectAccessReviewKind,
  selfSubjectRulesReviewKind,
  roleKind,
  roleBindingKind,
  clusterRoleKind,
  clusterRoleBindingKind,
  apiServiceKind,
  flowSchemaKind,
  priorityLevelConfigurationKind,
  validatingAdmissionPolicyKind,
  validatingAdmissionPolicyBindingKind,
  mutatingAdmissionPolicyKind,
  mutatingAdmissionPolicyBindingKind,
  mutatingAdmissionPolicyV1Kind,
  mutatingAdmissionPolicyBindingV1Kind,
  customResourceDefinitionKind,
  eventsV1EventKind,
  ingressKind,
  ingressClassKind,
  ipAddressKind,
  networkPolicyKind,
  serviceCidrKind,
  runtimeClassKind,
  deviceClassKind,
  deviceTaintRuleKind,
  resourceClaimKind,
  resourceClaimTemplateKind,
  resourceSliceKind,
  priorityClassKind,
  csiDriverKind,
  csiNodeKind,
  csiStorageCapacityKind,
  storageClassKind,
  volumeAttachmentKind,
  volumeAttributesClassKind,
  storageVersionMigrationKind,
];

/** Kinds that are served only while no extension API server provides their group. */
export const fallbackKinds: readonly AnyKind[] = [podMetricsKind, nodeMetricsKind];
