import { eventsRule, on, type RuleSpec, read } from "./rule_builders.ts";

/**
 * The permissions of a kubelet, each written as `on(verbs, apiGroups, resources)`. The node authorizer and the
 * NodeRestriction plugin further limit them to the node's own objects.
 */
export const nodeRules: readonly RuleSpec[] = [
  on("create", "authentication.k8s.io", "tokenreviews"),
  on("create", "authorization.k8s.io", "subjectaccessreviews localsubjectaccessreviews"),
  on(read, "", "services"),
  on(`create ${read}`, "", "nodes"),
  on("update patch", "", "nodes/status"),
  on("update patch", "", "nodes"),
  eventsRule,
  on(read, "", "pods"),
  on("create delete", "", "pods"),
  on("update patch", "", "pods/status"),
  on("create", "", "pods/eviction"),
  on(read, "", "secrets configmaps"),
  on("get", "", "persistentvolumeclaims persistentvolumes"),
  on("get", "", "endpoints"),
  on(`create ${read}`, "certificates.k8s.io", "certificatesigningrequests"),
  on("get create update patch delete", "coordination.k8s.io", "leases"),
  on("get", "storage.k8s.io", "volumeattachments"),
  on("create", "", "serviceaccounts/token"),
  on("get update patch", "", "persistentvolumeclaims/status"),
  on(read, "storage.k8s.io", "csidrivers"),
  on("get create update patch delete", "storage.k8s.io", "csinodes"),
  on(read, "node.k8s.io", "runtimeclasses"),
  on("get", "resource.k8s.io", "resourceclaims"),
  on("deletecollection", "resource.k8s.io", "resourceslices"),
  on("get", "", "serviceaccounts"),
  on(read, "certificates.k8s.io", "clustertrustbundles"),
  on(`create ${read}`, "certificates.k8s.io", "podcertificaterequests"),
];
