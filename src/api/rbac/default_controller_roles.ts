/**
 * The default ClusterRoles of Kubernetes' controllers, each bound to the ServiceAccount of the same name in
 * kube-system. Wherry's own controllers do not use these roles. They exist because Helm charts and security audits
 * expect them, and because a user may run an upstream controller as a pod.
 *
 * Each rule is written as `allow(verbs, apiGroups, resources)`, with space-separated lists.
 */
import { rbacGroup } from "../../kinds/rbac/subject.ts";
import { allow, allowNamed, eventsRule, type RuleFactory, readVerbs } from "./rule_builders.ts";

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

const rules: Readonly<Record<string, readonly RuleFactory[]>> = {
  "attachdetach-controller": [
    allow("list watch", "", "persistentvolumes persistentvolumeclaims"),
    allow(readVerbs, "", "nodes"),
    allow("patch update", "", "nodes/status"),
    allow("list watch", "", "pods"),
    eventsRule,
    allow(`${readVerbs} create delete`, storageGroup, "volumeattachments"),
    allow(readVerbs, storageGroup, "csidrivers"),
    allow(readVerbs, storageGroup, "csinodes"),
  ],
  "certificate-controller": [
    allow(`${readVerbs} delete`, certificatesGroup, "certificatesigningrequests"),
    allow("update", certificatesGroup, "certificatesigningrequests/status certificatesigningrequests/approval"),
    allowNamed("approve", certificatesGroup, "signers", "kubernetes.io/kube-apiserver-client-kubelet"),
    () => ({
      verbs: ["sign"],
      apiGroups: [certificatesGroup],
      resources: ["signers"],
      resourceNames: kubernetesSigners.map((name) => `kubernetes.io/${name}`),
    }),
    allow("create", "authorization.k8s.io", "subjectaccessreviews"),
    eventsRule,
  ],
  "clusterrole-aggregation-controller": [allow(`escalate ${readVerbs} update patch`, rbacGroup, "clusterroles")],
  "cronjob-controller": [
    allow(`${readVerbs} update`, "batch", "cronjobs"),
    allow(`${readVerbs} create update delete patch`, "batch", "jobs"),
    allow("update", "batch", "cronjobs/status"),
    allow("update", "batch", "cronjobs/finalizers"),
    allow("list watch delete", "", "pods"),
    eventsRule,
  ],
  "daemon-set-controller": [
    allow(readVerbs, appsAndExtensions, "daemonsets"),
    allow("update", appsAndExtensions, "daemonsets/status"),
    allow("update", appsAndExtensions, "daemonsets/finalizers"),
    allow("list watch", "", "nodes"),
    allow(podManagementVerbs, "", "pods"),
    allow("create", "", "pods/binding"),
    allow(`${readVerbs} create delete update patch`, "apps", "controllerrevisions"),
    eventsRule,
  ],
  "deployment-controller": [
    allow(`${readVerbs} update`, appsAndExtensions, "deployments"),
    allow("update", appsAndExtensions, "deployments/status"),
    allow("update", appsAndExtensions, "deployments/finalizers"),
    allow(`${readVerbs} create update patch delete`, appsAndExtensions, "replicasets"),
    allow(`${readVerbs} update`, "", "pods"),
    eventsRule,
  ],
  "device-taint-eviction-controller": [
    allow(`${readVerbs} delete`, "", "pods"),
    allow("patch update", "", "pods/status"),
    allow(readVerbs, resourceGroup, "resourceclaims resourceslices deviceclasses devicetaintrules"),
    allow("patch update", resourceGroup, "devicetaintrules/status"),
    eventsRule,
  ],
  "disruption-controller": [
    allow(readVerbs, appsAndExtensions, "deployments"),
    allow(readVerbs, appsAndExtensions, "replicasets"),
    allow(readVerbs, "", "replicationcontrollers"),
    allow(readVerbs, "policy", "poddisruptionbudgets"),
    allow(readVerbs, "apps", "statefulsets"),
    allow("update", "policy", "poddisruptionbudgets/status"),
    allow("patch update", "", "pods/status"),
    allow("get", "*", "*/scale"),
    eventsRule,
  ],
  "endpoint-controller": [
    allow(readVerbs, "", "services pods"),
    allow(`${readVerbs} create update delete`, "", "endpoints"),
    allow("create", "", "endpoints/restricted"),
    eventsRule,
  ],
  "endpointslice-controller": [
    allow(readVerbs, "", "services pods nodes"),
    allow("update", "", "services/finalizers"),
    allow(`${readVerbs} create update delete`, "discovery.k8s.io", "endpointslices"),
    eventsRule,
  ],
  "endpointslicemirroring-controller": [
    allow(readVerbs, "", "services endpoints"),
    allow("update", "", "services/finalizers"),
    allow("update", "", "endpoints/finalizers"),
    allow(`${readVerbs} create update delete`, "discovery.k8s.io", "endpointslices"),
    eventsRule,
  ],
  "ephemeral-volume-controller": [
    allow(readVerbs, "", "pods"),
    allow("update", "", "pods/finalizers"),
    allow(`${readVerbs} create`, "", "persistentvolumeclaims"),
    eventsRule,
  ],
  "expand-controller": [
    allow(`${readVerbs} update patch`, "", "persistentvolumes"),
    allow("update patch", "", "persistentvolumeclaims/status"),
    allow(readVerbs, "", "persistentvolumeclaims"),
    eventsRule,
  ],
  "generic-garbage-collector": [allow(`${readVerbs} patch update delete`, "*", "*"), eventsRule],
  "horizontal-pod-autoscaler": [
    allow(readVerbs, "autoscaling", "horizontalpodautoscalers"),
    allow("update", "autoscaling", "horizontalpodautoscalers/status"),
    allow("get update", "*", "*/scale"),
    allow("list watch", "", "pods"),
    allow("list watch", "metrics.k8s.io", "pods"),
    allow(readVerbs, "custom.metrics.k8s.io", "*"),
    allow(readVerbs, "external.metrics.k8s.io", "*"),
    eventsRule,
  ],
  "job-controller": [
    allow(`${readVerbs} update patch`, "batch", "jobs"),
    allow("update", "batch", "jobs/status"),
    allow("update", "batch", "jobs/finalizers"),
    allow(podManagementVerbs, "", "pods"),
    eventsRule,
  ],
  "legacy-service-account-token-cleaner": [
    allowNamed("get", "", "configmaps", "kube-apiserver-legacy-service-account-token-tracking"),
    allow("patch delete", "", "secrets"),
  ],
  "namespace-controller": [
    allow(`${readVerbs} delete`, "", "namespaces"),
    allow("update", "", "namespaces/finalize namespaces/status"),
    allow(`${readVerbs} delete deletecollection`, "*", "*"),
  ],
  "node-controller": [
    allow(`${readVerbs} update delete patch`, "", "nodes"),
    allow("patch update", "", "nodes/status"),
    allow("patch update", "", "pods/status"),
    allow(`${readVerbs} delete`, "", "pods"),
    allow(readVerbs, "coordination.k8s.io", "leases"),
    eventsRule,
  ],
  "persistent-volume-binder": [
    allow(`${readVerbs} update create delete`, "", "persistentvolumes"),
    allow("update", "", "persistentvolumes/status"),
    allow(`${readVerbs} update`, "", "persistentvolumeclaims"),
    allow("update", "", "persistentvolumeclaims/status"),
    allow(`${readVerbs} create delete`, "", "pods"),
    allow(readVerbs, storageGroup, "storageclasses"),
    allow("list watch", "", "nodes"),
    eventsRule,
    allow("watch", "", "events"),
  ],
  "pod-garbage-collector": [
    allow("list watch delete", "", "pods"),
    allow(readVerbs, "", "nodes"),
    allow("patch", "", "pods/status"),
  ],
  "pv-protection-controller": [allow(`${readVerbs} update`, "", "persistentvolumes"), eventsRule],
  "pvc-protection-controller": [
    allow(`${readVerbs} update`, "", "persistentvolumeclaims"),
    allow("update", "", "persistentvolumeclaims/status"),
    allow(readVerbs, "", "pods"),
    eventsRule,
  ],
  "replicaset-controller": [
    allow(`${readVerbs} update`, appsAndExtensions, "replicasets"),
    allow("update", appsAndExtensions, "replicasets/status"),
    allow("update", appsAndExtensions, "replicasets/finalizers"),
    allow(podManagementVerbs, "", "pods"),
    eventsRule,
  ],
  "replication-controller": [
    allow(`${readVerbs} update`, "", "replicationcontrollers"),
    allow("update", "", "replicationcontrollers/status"),
    allow("update", "", "replicationcontrollers/finalizers"),
    allow(podManagementVerbs, "", "pods"),
    eventsRule,
  ],
  "resource-claim-controller": [
    allow(readVerbs, "", "pods"),
    allow("update", "", "pods/finalizers"),
    allow(`${readVerbs} create delete`, resourceGroup, "resourceclaims"),
    allow("update patch", resourceGroup, "resourceclaims resourceclaims/status resourceclaims/binding"),
    allow("update patch", "", "pods/status"),
    eventsRule,
  ],
  "resourcequota-controller": [allow("list watch", "*", "*"), allow("update", "", "resourcequotas/status"), eventsRule],
  "root-ca-cert-publisher": [allow("create update", "", "configmaps"), eventsRule],
  "route-controller": [allow("list watch", "", "nodes"), allow("patch", "", "nodes/status"), eventsRule],
  "selinux-warning-controller": [
    eventsRule,
    allow(readVerbs, "", "persistentvolumes"),
    allow(readVerbs, "", "persistentvolumeclaims"),
    allow(readVerbs, "", "pods"),
    allow(readVerbs, storageGroup, "csidrivers"),
  ],
  "service-account-controller": [allow("create", "", "serviceaccounts"), eventsRule],
  "service-cidrs-controller": [
    allow(`${readVerbs} patch update`, "networking.k8s.io", "servicecidrs"),
    allow("patch update", "networking.k8s.io", "servicecidrs/finalizers"),
    allow("patch update", "networking.k8s.io", "servicecidrs/status"),
    allow(readVerbs, "networking.k8s.io", "ipaddresses"),
    eventsRule,
  ],
  "service-controller": [
    allow(readVerbs, "", "services"),
    allow("patch update", "", "services/status"),
    allow("list watch", "", "nodes"),
    eventsRule,
  ],
  "statefulset-controller": [
    allow("list watch", "", "pods"),
    allow(readVerbs, "apps", "statefulsets"),
    allow("update", "apps", "statefulsets/status"),
    allow("update", "apps", "statefulsets/finalizers"),
    allow("get create delete update patch", "", "pods"),
    allow(`${readVerbs} create delete update patch`, "apps", "controllerrevisions"),
    allow(`${readVerbs} create`, "", "persistentvolumeclaims"),
    allow("update delete", "", "persistentvolumeclaims"),
    allow("update", "", "pods/finalizers"),
    eventsRule,
  ],
  "storage-version-migrator-controller": [
    allow("list patch", "*", "*"),
    allow("get", "apiextensions.k8s.io", "customresourcedefinitions"),
    allow("patch", "apiextensions.k8s.io", "customresourcedefinitions/status"),
    allow("update", "storagemigration.k8s.io", "storageversionmigrations/status"),
  ],
  podcertificaterequestcleaner: [allow(`${readVerbs} delete`, "certificates.k8s.io", "podcertificaterequests")],
  "kube-apiserver-serving-clustertrustbundle-publisher": [
    allowNamed("attest", "certificates.k8s.io", "signers", "kubernetes.io/kube-apiserver-serving"),
    allow("create update delete list watch", "certificates.k8s.io", "clustertrustbundles"),
    eventsRule,
  ],
  "ttl-after-finished-controller": [allow(`${readVerbs} delete`, "batch", "jobs"), eventsRule],
  "ttl-controller": [allow("update patch list watch", "", "nodes"), eventsRule],
  "validatingadmissionpolicy-status-controller": [
    allow(readVerbs, "admissionregistration.k8s.io", "validatingadmissionpolicies"),
    allow("get patch update", "admissionregistration.k8s.io", "validatingadmissionpolicies/status"),
    eventsRule,
  ],
  "volumeattributesclass-protection-controller": [
    allow(readVerbs, "", "persistentvolumeclaims"),
    allow(readVerbs, "", "persistentvolumes"),
    allow(`${readVerbs} update`, storageGroup, "volumeattributesclasses"),
    eventsRule,
  ],
};

/** The rules, keyed by ClusterRole name. */
export function controllerRules(): Record<string, readonly RuleFactory[]> {
  return Object.fromEntries(Object.entries(rules).map(([name, specs]) => [`system:controller:${name}`, specs]));
}
