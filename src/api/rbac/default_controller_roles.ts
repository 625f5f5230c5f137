/**
 * The default ClusterRoles of Kubernetes' controllers, each bound to the ServiceAccount of the same name in
 * kube-system. Wherry's own controllers do not use these roles. They exist because Helm charts and security audits
 * expect them, and because a controller that runs as a pod needs its role.
 *
 * Each rule is written as `on(verbs, apiGroups, resources)`, with space-separated lists.
 */
import { rbacGroup } from "../../kinds/rbac/subject.ts";
import { eventsRule, on, onNamed, type RuleSpec, read } from "./rule_builders.ts";

const storageGroup = "storage.k8s.io";
const certificatesGroup = "certificates.k8s.io";
const resourceGroup = "resource.k8s.io";
const appsAndExtensions = "apps extensions";
const podManagementVerbs = "list watch create delete patch";
const kubernetesSigners = [
  "legacy-unknown",
  "kube-apiserver-client",
  "kube-apiserver-client-kubelet",
  "kubelet-serving",
];

const rules: Readonly<Record<string, readonly RuleSpec[]>> = {
  "attachdetach-controller": [
    on("list watch", "", "persistentvolumes persistentvolumeclaims"),
    on(read, "", "nodes"),
    on("patch update", "", "nodes/status"),
    on("list watch", "", "pods"),
    eventsRule,
    on(`${read} create delete`, storageGroup, "volumeattachments"),
    on(read, storageGroup, "csidrivers"),
    on(read, storageGroup, "csinodes"),
  ],
  "certificate-controller": [
    on(`${read} delete`, certificatesGroup, "certificatesigningrequests"),
    on("update", certificatesGroup, "certificatesigningrequests/status certificatesigningrequests/approval"),
    onNamed("approve", certificatesGroup, "signers", "kubernetes.io/kube-apiserver-client-kubelet"),
    () => ({
      verbs: ["sign"],
      apiGroups: [certificatesGroup],
      resources: ["signers"],
      resourceNames: kubernetesSigners.map((name) => `kubernetes.io/${name}`),
    }),
    on("create", "authorization.k8s.io", "subjectaccessreviews"),
    eventsRule,
  ],
  "clusterrole-aggregation-controller": [on(`escalate ${read} update patch`, rbacGroup, "clusterroles")],
  "cronjob-controller": [
    on(`${read} update`, "batch", "cronjobs"),
    on(`${read} create update delete patch`, "batch", "jobs"),
    on("update", "batch", "cronjobs/status"),
    on("update", "batch", "cronjobs/finalizers"),
    on("list watch delete", "", "pods"),
    eventsRule,
  ],
  "daemon-set-controller": [
    on(read, appsAndExtensions, "daemonsets"),
    on("update", appsAndExtensions, "daemonsets/status"),
    on("update", appsAndExtensions, "daemonsets/finalizers"),
    on("list watch", "", "nodes"),
    on(podManagementVerbs, "", "pods"),
    on("create", "", "pods/binding"),
    on(`${read} create delete update patch`, "apps", "controllerrevisions"),
    eventsRule,
  ],
  "deployment-controller": [
    on(`${read} update`, appsAndExtensions, "deployments"),
    on("update", appsAndExtensions, "deployments/status"),
    on("update", appsAndExtensions, "deployments/finalizers"),
    on(`${read} create update patch delete`, appsAndExtensions, "replicasets"),
    on(`${read} update`, "", "pods"),
    eventsRule,
  ],
  "device-taint-eviction-controller": [
    on(`${read} delete`, "", "pods"),
    on("patch update", "", "pods/status"),
    on(read, resourceGroup, "resourceclaims resourceslices deviceclasses devicetaintrules"),
    on("patch update", resourceGroup, "devicetaintrules/status"),
    eventsRule,
  ],
  "disruption-controller": [
    on(read, appsAndExtensions, "deployments"),
    on(read, appsAndExtensions, "replicasets"),
    on(read, "", "replicationcontrollers"),
    on(read, "policy", "poddisruptionbudgets"),
    on(read, "apps", "statefulsets"),
    on("update", "policy", "poddisruptionbudgets/status"),
    on("patch update", "", "pods/status"),
    on("get", "*", "*/scale"),
    eventsRule,
  ],
  "endpoint-controller": [
    on(read, "", "services pods"),
    on(`${read} create update delete`, "", "endpoints"),
    on("create", "", "endpoints/restricted"),
    eventsRule,
  ],
  "endpointslice-controller": [
    on(read, "", "services pods nodes"),
    on("update", "", "services/finalizers"),
    on(`${read} create update delete`, "discovery.k8s.io", "endpointslices"),
    eventsRule,
  ],
  "endpointslicemirroring-controller": [
    on(read, "", "services endpoints"),
    on("update", "", "services/finalizers"),
    on("update", "", "endpoints/finalizers"),
    on(`${read} create update delete`, "discovery.k8s.io", "endpointslices"),
    eventsRule,
  ],
  "ephemeral-volume-controller": [
    on(read, "", "pods"),
    on("update", "", "pods/finalizers"),
    on(`${read} create`, "", "persistentvolumeclaims"),
    eventsRule,
  ],
  "expand-controller": [
    on(`${read} update patch`, "", "persistentvolumes"),
    on("update patch", "", "persistentvolumeclaims/status"),
    on(read, "", "persistentvolumeclaims"),
    eventsRule,
  ],
  "generic-garbage-collector": [on(`${read} patch update delete`, "*", "*"), eventsRule],
  "horizontal-pod-autoscaler": [
    on(read, "autoscaling", "horizontalpodautoscalers"),
    on("update", "autoscaling", "horizontalpodautoscalers/status"),
    on("get update", "*", "*/scale"),
    on("list watch", "", "pods"),
    on("list watch", "metrics.k8s.io", "pods"),
    on(read, "custom.metrics.k8s.io", "*"),
    on(read, "external.metrics.k8s.io", "*"),
    eventsRule,
  ],
  "job-controller": [
    on(`${read} update patch`, "batch", "jobs"),
    on("update", "batch", "jobs/status"),
    on("update", "batch", "jobs/finalizers"),
    on(podManagementVerbs, "", "pods"),
    eventsRule,
  ],
  "legacy-service-account-token-cleaner": [
    onNamed("get", "", "configmaps", "kube-apiserver-legacy-service-account-token-tracking"),
    on("patch delete", "", "secrets"),
  ],
  "namespace-controller": [
    on(`${read} delete`, "", "namespaces"),
    on("update", "", "namespaces/finalize namespaces/status"),
    on(`${read} delete deletecollection`, "*", "*"),
  ],
  "node-controller": [
    on(`${read} update delete patch`, "", "nodes"),
    on("patch update", "", "nodes/status"),
    on("patch update", "", "pods/status"),
    on(`${read} delete`, "", "pods"),
    on(read, "coordination.k8s.io", "leases"),
    eventsRule,
  ],
  "persistent-volume-binder": [
    on(`${read} update create delete`, "", "persistentvolumes"),
    on("update", "", "persistentvolumes/status"),
    on(`${read} update`, "", "persistentvolumeclaims"),
    on("update", "", "persistentvolumeclaims/status"),
    on(`${read} create delete`, "", "pods"),
    on(read, storageGroup, "storageclasses"),
    on("list watch", "", "nodes"),
    eventsRule,
    on("watch", "", "events"),
  ],
  "pod-garbage-collector": [on("list watch delete", "", "pods"), on(read, "", "nodes"), on("patch", "", "pods/status")],
  "pv-protection-controller": [on(`${read} update`, "", "persistentvolumes"), eventsRule],
  "pvc-protection-controller": [
    on(`${read} update`, "", "persistentvolumeclaims"),
    on("update", "", "persistentvolumeclaims/status"),
    on(read, "", "pods"),
    eventsRule,
  ],
  "replicaset-controller": [
    on(`${read} update`, appsAndExtensions, "replicasets"),
    on("update", appsAndExtensions, "replicasets/status"),
    on("update", appsAndExtensions, "replicasets/finalizers"),
    on(podManagementVerbs, "", "pods"),
    eventsRule,
  ],
  "replication-controller": [
    on(`${read} update`, "", "replicationcontrollers"),
    on("update", "", "replicationcontrollers/status"),
    on("update", "", "replicationcontrollers/finalizers"),
    on(podManagementVerbs, "", "pods"),
    eventsRule,
  ],
  "resource-claim-controller": [
    on(read, "", "pods"),
    on("update", "", "pods/finalizers"),
    on(`${read} create delete`, resourceGroup, "resourceclaims"),
    on("update patch", resourceGroup, "resourceclaims resourceclaims/status resourceclaims/binding"),
    on("update patch", "", "pods/status"),
    eventsRule,
  ],
  "resourcequota-controller": [on("list watch", "*", "*"), on("update", "", "resourcequotas/status"), eventsRule],
  "root-ca-cert-publisher": [on("create update", "", "configmaps"), eventsRule],
  "route-controller": [on("list watch", "", "nodes"), on("patch", "", "nodes/status"), eventsRule],
  "selinux-warning-controller": [
    eventsRule,
    on(read, "", "persistentvolumes"),
    on(read, "", "persistentvolumeclaims"),
    on(read, "", "pods"),
    on(read, storageGroup, "csidrivers"),
  ],
  "service-account-controller": [on("create", "", "serviceaccounts"), eventsRule],
  "service-cidrs-controller": [
    on(`${read} patch update`, "networking.k8s.io", "servicecidrs"),
    on("patch update", "networking.k8s.io", "servicecidrs/finalizers"),
    on("patch update", "networking.k8s.io", "servicecidrs/status"),
    on(read, "networking.k8s.io", "ipaddresses"),
    eventsRule,
  ],
  "service-controller": [
    on(read, "", "services"),
    on("patch update", "", "services/status"),
    on("list watch", "", "nodes"),
    eventsRule,
  ],
  "statefulset-controller": [
    on("list watch", "", "pods"),
    on(read, "apps", "statefulsets"),
    on("update", "apps", "statefulsets/status"),
    on("update", "apps", "statefulsets/finalizers"),
    on("get create delete update patch", "", "pods"),
    on(`${read} create delete update patch`, "apps", "controllerrevisions"),
    on(`${read} create`, "", "persistentvolumeclaims"),
    on("update delete", "", "persistentvolumeclaims"),
    on("update", "", "pods/finalizers"),
    eventsRule,
  ],
  "storage-version-migrator-controller": [
    on("list patch", "*", "*"),
    on("get", "apiextensions.k8s.io", "customresourcedefinitions"),
    on("patch", "apiextensions.k8s.io", "customresourcedefinitions/status"),
    on("update", "storagemigration.k8s.io", "storageversionmigrations/status"),
  ],
  podcertificaterequestcleaner: [on(`${read} delete`, "certificates.k8s.io", "podcertificaterequests")],
  "kube-apiserver-serving-clustertrustbundle-publisher": [
    onNamed("attest", "certificates.k8s.io", "signers", "kubernetes.io/kube-apiserver-serving"),
    on("create update delete list watch", "certificates.k8s.io", "clustertrustbundles"),
    eventsRule,
  ],
  "ttl-after-finished-controller": [on(`${read} delete`, "batch", "jobs"), eventsRule],
  "ttl-controller": [on("update patch list watch", "", "nodes"), eventsRule],
  "validatingadmissionpolicy-status-controller": [
    on(read, "admissionregistration.k8s.io", "validatingadmissionpolicies"),
    on("get patch update", "admissionregistration.k8s.io", "validatingadmissionpolicies/status"),
    eventsRule,
  ],
  "volumeattributesclass-protection-controller": [
    on(read, "", "persistentvolumeclaims"),
    on(read, "", "persistentvolumes"),
    on(`${read} update`, storageGroup, "volumeattributesclasses"),
    eventsRule,
  ],
};

/** The rules, keyed by ClusterRole name. */
export function controllerRules(): Record<string, readonly RuleSpec[]> {
  return Object.fromEntries(Object.entries(rules).map(([name, specs]) => [`system:controller:${name}`, specs]));
}
