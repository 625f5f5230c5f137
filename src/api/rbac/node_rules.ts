import { allow, eventsRule, type RuleFactory, readVerbs } from "./rule_builders.ts";

/**
 * The permissions of a kubelet, each written as `allow(verbs, apiGroups, resources)`. The node authorizer and the
 * NodeRestriction plugin further limit them to the node's own objects.
 */
export const nodeRules: readonly RuleFactory[] = [
  allow("create", "authentication.k8s.io", "tokenreviews"),
  allow("create", "authorization.k8s.io", "subjectaccessreviews localsubjectaccessreviews"),
  allow(readVerbs, "", "services"),
  allow(`create ${readVerbs}`, "", "nodes"),
  allow("update patch", "", "nodes/status"),
  allow("update patch", "", "nodes"),
  eventsRule,
  allow(readVerbs, "", "pods"),
  allow("create delete", "", "pods"),
  allow("update patch", "", "pods/status"),
  allow("create", "", "pods/eviction"),
  allow(readVerbs, "", "secrets configmaps"),
  allow("get", "", "persistentvolumeclaims persistentvolumes"),
  allow("get", "", "endpoints"),
  allow(`create ${readVerbs}`, "certificates.k8s.io", "certificatesigningrequests"),
  allow("get create update patch delete", "coordination.k8s.io", "leases"),
  allow("get", "storage.k8s.io", "volumeattachments"),
  allow("create", "", "serviceaccounts/token"),
  allow("get update patch", "", "persistentvolumeclaims/status"),
  allow(readVerbs, "storage.k8s.io", "csidrivers"),
  allow("get create update patch delete", "storage.k8s.io", "csinodes"),
  allow(readVerbs, "node.k8s.io", "runtimeclasses"),
  allow("get", "resource.k8s.io", "resourceclaims"),
  allow("deletecollection", "resource.k8s.io", "resourceslices"),
  allow("get", "", "serviceaccounts"),
  allow(readVerbs, "certificates.k8s.io", "clustertrustbundles"),
  allow(`create ${readVerbs}`, "certificates.k8s.io", "podcertificaterequests"),
];
