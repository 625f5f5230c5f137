/**
 * Kubernetes' default roles and bindings, plus Wherry's own, which have the name prefix "wherry:". Each rule is written
 * as `allow(verbs, apiGroups, resources)`, with space-separated lists. scripts/kubernetes_api/default_roles.test.ts
 * compares the roles with the pinned Kubernetes release.
 */

import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import type { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import type { Role } from "../../kinds/rbac/role.ts";
import type { RoleBinding } from "../../kinds/rbac/role_binding.ts";
import { type RoleRef, rbacGroup, type Subject } from "../../kinds/rbac/subject.ts";
import { traefikGroup } from "../../kinds/traefik/objects.ts";
import { appRoleRules } from "./app_roles.ts";
import { controllerRules } from "./default_controller_roles.ts";
import { nodeRules } from "./node_rules.ts";
import {
  allow,
  allowNamed,
  allowPaths,
  allVerbs,
  eventsRule,
  type RuleFactory,
  readVerbs,
  readWriteVerbs,
  writeVerbs,
} from "./rule_builders.ts";

const certificatesGroup = "certificates.k8s.io";
const kubeletSigner = "kubernetes.io/kube-apiserver-client-kubelet";

const viewRules: readonly RuleFactory[] = [
  allow(
    readVerbs,
    "",
    "pods replicationcontrollers replicationcontrollers/scale serviceaccounts services services/status",
  ),
  allow(readVerbs, "", "endpoints persistentvolumeclaims persistentvolumeclaims/status configmaps"),
  allow(
    readVerbs,
    "",
    "limitranges resourcequotas bindings events pods/status resourcequotas/status namespaces/status",
  ),
  allow(readVerbs, "", "replicationcontrollers/status pods/log"),
  // Namespaces are cluster-scoped. In a RoleBinding, this rule lets the user read only the Namespace that contains the
  // binding.
  allow(readVerbs, "", "namespaces"),
  allow(readVerbs, "discovery.k8s.io", "endpointslices"),
  allow(
    readVerbs,
    "apps",
    "controllerrevisions statefulsets statefulsets/status statefulsets/scale daemonsets daemonsets/status",
  ),
  allow(
    readVerbs,
    "apps",
    "deployments deployments/status deployments/scale replicasets replicasets/status replicasets/scale",
  ),
  allow(readVerbs, "autoscaling", "horizontalpodautoscalers horizontalpodautoscalers/status"),
  allow(readVerbs, "batch", "jobs jobs/status cronjobs cronjobs/status"),
  allow(
    readVerbs,
    "extensions",
    "daemonsets daemonsets/status deployments deployments/scale deployments/status ingresses",
  ),
  allow(readVerbs, "extensions", "ingresses/status replicasets replicasets/scale replicasets/status networkpolicies"),
  allow(readVerbs, "extensions", "replicationcontrollers/scale"),
  allow(readVerbs, "policy", "poddisruptionbudgets poddisruptionbudgets/status"),
  allow(readVerbs, "networking.k8s.io", "networkpolicies ingresses ingresses/status"),
  allow(readVerbs, "events.k8s.io", "events"),
  allow(readVerbs, "resource.k8s.io", "resourceclaims resourceclaims/status resourceclaimtemplates"),
];

const editRules: readonly RuleFactory[] = [
  allow(readVerbs, "", "pods/attach pods/proxy pods/exec pods/portforward secrets services/proxy"),
  allow("impersonate", "", "serviceaccounts"),
  allow(writeVerbs, "", "pods pods/attach pods/proxy pods/exec pods/portforward"),
  allow("create", "", "pods/eviction"),
  allow(writeVerbs, "", "replicationcontrollers replicationcontrollers/scale serviceaccounts services services/proxy"),
  allow(writeVerbs, "", "persistentvolumeclaims configmaps secrets events"),
  allow("create", "", "serviceaccounts/token"),
  allow(
    writeVerbs,
    "apps",
    "statefulsets statefulsets/scale daemonsets deployments deployments/scale deployments/rollback",
  ),
  allow(writeVerbs, "apps", "replicasets replicasets/scale"),
  allow(writeVerbs, "autoscaling", "horizontalpodautoscalers"),
  allow(writeVerbs, "batch", "jobs cronjobs"),
  allow(
    writeVerbs,
    "extensions",
    "daemonsets deployments deployments/scale deployments/rollback ingresses replicasets",
  ),
  allow(writeVerbs, "extensions", "replicasets/scale replicationcontrollers/scale networkpolicies"),
  allow(writeVerbs, "policy", "poddisruptionbudgets"),
  allow(writeVerbs, "networking.k8s.io", "networkpolicies ingresses"),
  allow(readWriteVerbs, "coordination.k8s.io", "leases"),
  allow(writeVerbs, "events.k8s.io", "events"),
  allow(writeVerbs, "resource.k8s.io", "resourceclaims resourceclaimtemplates"),
];

const schedulerRules: readonly RuleFactory[] = [
  eventsRule,
  allow("create", "coordination.k8s.io", "leases"),
  allowNamed("get update list watch", "coordination.k8s.io", "leases", "kube-scheduler"),
  allow(readWriteVerbs, "coordination.k8s.io", "leasecandidates"),
  allow(readVerbs, "", "nodes"),
  allow("get list watch delete", "", "pods"),
  allow("create", "", "pods/binding bindings"),
  allow("patch update", "", "pods/status"),
  allow(readVerbs, "", "services replicationcontrollers"),
  allow(readVerbs, "apps extensions", "replicasets"),
  allow(readVerbs, "apps", "statefulsets"),
  allow(readVerbs, "policy", "poddisruptionbudgets"),
  allow(readVerbs, "", "persistentvolumeclaims persistentvolumes"),
  allow("create", "authentication.k8s.io", "tokenreviews"),
  allow("create", "authorization.k8s.io", "subjectaccessreviews"),
  allow(readVerbs, "storage.k8s.io", "csinodes"),
  allow(readVerbs, "storage.k8s.io", "volumeattachments"),
  allow(readVerbs, "", "namespaces"),
  allow(readVerbs, "storage.k8s.io", "csidrivers"),
  allow(readVerbs, "storage.k8s.io", "csistoragecapacities"),
  allow(readVerbs, "resource.k8s.io", "deviceclasses"),
  allow(`${readVerbs} create update patch delete`, "resource.k8s.io", "resourceclaims"),
  allow("update patch", "resource.k8s.io", "resourceclaims/binding"),
  allow(`${readVerbs} update patch`, "resource.k8s.io", "resourceclaims/status"),
  allow("update", "", "pods/finalizers"),
  allow(readVerbs, "resource.k8s.io", "resourceslices devicetaintrules"),
];

const leaderLockRules = [allow(`${readVerbs} create update`, "coordination.k8s.io", "leases leasecandidates")];

const healthPaths = "/livez /readyz /healthz";
const issuerPaths =
  "/.well-known/openid-configuration /.well-known/openid-configuration/ /openid/v1/jwks /openid/v1/jwks/";

const clusterRules: Readonly<Record<string, readonly RuleFactory[]>> = {
  "cluster-admin": [allow(allVerbs, "*", "*"), allowPaths(allVerbs, "*")],
  "system:discovery": [
    allowPaths("get", `${healthPaths} /version /version/ /openapi /openapi/* /api /api/* /apis /apis/*`),
  ],
  "system:monitoring": [
    allowPaths("get", `/metrics /metrics/slis ${healthPaths} /livez/* /readyz/* /healthz/* /flagz /statusz`),
    allow("get", "", "nodes/metrics"),
  ],
  "system:basic-user": [
    allow("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
    allow("create", "authentication.k8s.io", "selfsubjectreviews"),
  ],
  "system:public-info-viewer": [allowPaths("get", `${healthPaths} /version /version/`)],
  "system:heapster": [
    allow(readVerbs, "", "events pods nodes namespaces"),
    allow(readVerbs, "extensions", "deployments"),
  ],
  "system:node": nodeRules,
  "system:node-problem-detector": [allow("get", "", "nodes"), allow("patch", "", "nodes/status"), eventsRule],
  "system:node-bootstrapper": [allow(`create ${readVerbs}`, certificatesGroup, "certificatesigningrequests")],
  "system:auth-delegator": [
    allow("create", "authentication.k8s.io", "tokenreviews"),
    allow("create", "authorization.k8s.io", "subjectaccessreviews"),
  ],
  "system:kube-aggregator": [allow(readVerbs, "", "services endpoints")],
  "system:kube-controller-manager": [
    eventsRule,
    allow("create", "coordination.k8s.io", "leases"),
    allowNamed("get update", "coordination.k8s.io", "leases", "kube-controller-manager"),
    allow("create", "", "secrets serviceaccounts"),
    allow("delete", "", "secrets"),
    allow("get", "", "namespaces secrets serviceaccounts configmaps"),
    allow("update", "", "secrets serviceaccounts"),
    allow("create", "authentication.k8s.io", "tokenreviews"),
    allow("create", "authorization.k8s.io", "subjectaccessreviews"),
    allow("list watch", "*", "*"),
    allow("create", "", "serviceaccounts/token"),
  ],
  "system:kube-dns": [allow("list watch", "", "endpoints services")],
  "system:persistent-volume-provisioner": [
    allow(`${readVerbs} create delete`, "", "persistentvolumes"),
    allow(`${readVerbs} update`, "", "persistentvolumeclaims"),
    allow(readVerbs, "storage.k8s.io", "storageclasses"),
    allow("watch", "", "events"),
    eventsRule,
  ],
  "system:certificates.k8s.io:certificatesigningrequests:nodeclient": [
    allow("create", certificatesGroup, "certificatesigningrequests/nodeclient"),
  ],
  "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient": [
    allow("create", certificatesGroup, "certificatesigningrequests/selfnodeclient"),
  ],
  "system:volume-scheduler": [
    allow(`${readVerbs} update patch`, "", "persistentvolumes"),
    allow(readVerbs, "storage.k8s.io", "storageclasses"),
    allow(`${readVerbs} update patch`, "", "persistentvolumeclaims"),
  ],
  "system:certificates.k8s.io:legacy-unknown-approver": [
    allowNamed("approve", certificatesGroup, "signers", "kubernetes.io/legacy-unknown"),
  ],
  "system:certificates.k8s.io:kubelet-serving-approver": [
    allowNamed("approve", certificatesGroup, "signers", "kubernetes.io/kubelet-serving"),
  ],
  "system:certificates.k8s.io:kube-apiserver-client-approver": [
    allowNamed("approve", certificatesGroup, "signers", "kubernetes.io/kube-apiserver-client"),
  ],
  "system:certificates.k8s.io:kube-apiserver-client-kubelet-approver": [
    allowNamed("approve", certificatesGroup, "signers", kubeletSigner),
  ],
  "system:service-account-issuer-discovery": [allowPaths("get", issuerPaths)],
  "system:cluster-trust-bundle-discovery": [allow(readVerbs, "certificates.k8s.io", "clustertrustbundles")],
  "system:kubelet-api-admin": [
    allow(readVerbs, "", "nodes"),
    allow("proxy", "", "nodes"),
    allow(allVerbs, "", "nodes/proxy nodes/metrics nodes/stats nodes/log"),
    allow(allVerbs, "", "nodes/pods nodes/healthz nodes/configz"),
  ],
  "system:node-proxier": [
    allow("list watch", "", "services endpoints"),
    allow(readVerbs, "", "nodes"),
    eventsRule,
    allow("list watch", "networking.k8s.io", "servicecidrs"),
    allow("list watch", "discovery.k8s.io", "endpointslices"),
  ],
  "system:kube-scheduler": schedulerRules,
  /** Wherry-specific. Lets a user build images. It is not part of `edit` or `admin`, and is bound to no one. */
  "wherry:builder": [allow("create", "wherry", "builds")],
  /** Wherry-specific. Lets a node create and delete the volumes on its own disk. */
  "wherry:local-path": [
    allow(readWriteVerbs, "", "persistentvolumes"),
    allow(`${readVerbs} update`, "", "persistentvolumeclaims"),
    allow("update", "", "persistentvolumeclaims/status"),
    allow(readVerbs, "storage.k8s.io", "storageclasses"),
    allow(readWriteVerbs, "storage.k8s.io", "csistoragecapacities"),
    eventsRule,
  ],
  /**
   * Wherry-specific. All of Wherry's controllers share this role, whereas Kubernetes has one role per controller. It
   * does not include the verbs impersonate and bind.
   */
  "wherry:controllers": [
    allow(readWriteVerbs, "*", "*"),
    allow("escalate", rbacGroup, "clusterroles"),
    allow("approve sign", certificatesGroup, "signers"),
    allowNamed("attest", certificatesGroup, "signers", "kubernetes.io/kube-apiserver-serving"),
  ],
};

/**
 * The aggregated ClusterRoles, which collect the rules of all roles with a matching label. `aggregatedInto` names the
 * role that collects this role's rules in turn: `edit` includes `view`, and `admin` includes `edit`.
 */
const aggregatedRoles: readonly {
  readonly name: string;
  readonly aggregatedInto?: string;
  readonly rules: readonly RuleFactory[];
}[] = [
  {
    name: "admin",
    rules: [
      allow("create", "authorization.k8s.io", "localsubjectaccessreviews"),
      allow(readWriteVerbs, rbacGroup, "roles rolebindings"),
    ],
  },
  { name: "edit", aggregatedInto: "admin", rules: editRules },
  { name: "view", aggregatedInto: "edit", rules: viewRules },
];

const aggregationLabel = (role: string) => `rbac.authorization.k8s.io/aggregate-to-${role}`;

function metadataOf(name: string, labels: Record<string, string> = {}, namespace?: string) {
  return {
    name,
    ...(namespace === undefined ? {} : { namespace }),
    labels: { "kubernetes.io/bootstrapping": "rbac-defaults", ...labels },
    annotations: { "rbac.authorization.kubernetes.io/autoupdate": "true" },
  };
}

const editableGatewayResources = "httproutes grpcroutes tlsroutes tcproutes udproutes backendtlspolicies";
const adminGatewayResources = "gateways listenersets referencegrants";

/**
 * Wherry-specific Gateway API rules for the aggregated roles. Only `admin` can write Gateways and ListenerSets, because
 * they open ports. The same applies to ReferenceGrants, because they expose Services and Secrets to other namespaces.
 */
const gatewayRules: Readonly<Record<string, RuleFactory>> = {
  view: allow(readVerbs, gatewayGroup, `${editableGatewayResources} ${adminGatewayResources}`),
  edit: allow(writeVerbs, gatewayGroup, editableGatewayResources),
  admin: allow(writeVerbs, gatewayGroup, adminGatewayResources),
};

export function defaultClusterRoles(): ClusterRole[] {
  const plainRoles = Object.entries({ ...clusterRules, ...appRoleRules, ...controllerRules() });
  return [
    ...plainRoles.map(([name, rules]) => ({ metadata: metadataOf(name), rules: rules.map((rule) => rule()) })),
    ...Object.entries(gatewayRules).map(([role, rule]) => ({
      metadata: metadataOf(`wherry:gateway-api:aggregate-to-${role}`, { [aggregationLabel(role)]: "true" }),
      rules: [rule()],
    })),
    ...Object.entries({ view: readVerbs, edit: writeVerbs }).map(([role, verbs]) => ({
      metadata: metadataOf(`wherry:traefik:aggregate-to-${role}`, { [aggregationLabel(role)]: "true" }),
      rules: [allow(verbs, traefikGroup, "ingressroutes middlewares")()],
    })),
    ...aggregatedRoles.flatMap(({ name, aggregatedInto, rules }): ClusterRole[] => [
      {
        metadata: metadataOf(name, aggregatedInto === undefined ? {} : { [aggregationLabel(aggregatedInto)]: "true" }),
        aggregationRule: { clusterRoleSelectors: [{ matchLabels: { [aggregationLabel(name)]: "true" } }] },
      },
      {
        metadata: metadataOf(`system:aggregate-to-${name}`, { [aggregationLabel(name)]: "true" }),
        rules: rules.map((rule) => rule()),
      },
    ]),
    // metrics-server usually installs an equivalent role. Wherry uses a different name, to avoid a conflict with the
    // metrics-server chart.
    {
      metadata: metadataOf("wherry:metrics-reader", { [aggregationLabel("view")]: "true" }),
      rules: [allow(readVerbs, "metrics.k8s.io", "pods nodes")()],
    },
  ];
}

const user = (name: string): Subject => ({ kind: "User", apiGroup: rbacGroup, name });
const group = (name: string): Subject => ({ kind: "Group", apiGroup: rbacGroup, name });
const systemServiceAccount = (name: string): Subject => ({ kind: "ServiceAccount", name, namespace: "kube-system" });
const roleRef = (kind: "Role" | "ClusterRole", name: string): RoleRef => ({ apiGroup: rbacGroup, kind, name });

export function defaultClusterRoleBindings(): ClusterRoleBinding[] {
  const authenticatedUsers = group("system:authenticated");
  const bindings: readonly (readonly [string, readonly Subject[], string?])[] = [
    ["cluster-admin", [group("system:masters")]],
    ["system:monitoring", [group("system:monitoring")]],
    ["system:discovery", [authenticatedUsers]],
    ["system:basic-user", [authenticatedUsers]],
    ["system:public-info-viewer", [authenticatedUsers, group("system:unauthenticated")]],
    ["system:node-proxier", [user("system:kube-proxy")]],
    ["system:kube-controller-manager", [user("system:kube-controller-manager")]],
    ["system:kube-dns", [systemServiceAccount("kube-dns")]],
    ["system:kube-scheduler", [user("system:kube-scheduler")]],
    ["system:volume-scheduler", [user("system:kube-scheduler")]],
    // node_authorizer.ts authorizes nodes, so this binding has no subjects.
    ["system:node", []],
    ["system:service-account-issuer-discovery", [group("system:serviceaccounts")]],
    ["system:cluster-trust-bundle-discovery", [group("system:serviceaccounts")]],
    ["wherry:local-path", [user("system:wherry:local-path")]],
    ["wherry:controllers", [user("system:kube-controller-manager")]],
    ...Object.keys(controllerRules()).map(
      (name) => [name, [systemServiceAccount(name.replace("system:controller:", ""))]] as const,
    ),
  ];
  return bindings.map(([name, subjects]) => ({
    metadata: metadataOf(name),
    roleRef: roleRef("ClusterRole", name),
    ...(subjects.length > 0 ? { subjects: [...subjects] } : {}),
  }));
}

/** The Roles in the system namespaces, with their subjects. */
const namespacedRoles: readonly {
  readonly namespace: string;
  readonly name: string;
  readonly rules: readonly RuleFactory[];
  readonly subjects: readonly Subject[];
  /** The binding's name, if it differs from the role's. */
  readonly binding?: string;
}[] = [
  {
    namespace: "kube-system",
    name: "extension-apiserver-authentication-reader",
    rules: [allowNamed(readVerbs, "", "configmaps", "extension-apiserver-authentication")],
    subjects: [user("system:kube-controller-manager"), user("system:kube-scheduler")],
    binding: "system::extension-apiserver-authentication-reader",
  },
  {
    namespace: "kube-system",
    name: "system::leader-locking-kube-controller-manager",
    rules: leaderLockRules,
    subjects: [
      user("system:kube-controller-manager"),
      systemServiceAccount("kube-controller-manager"),
      systemServiceAccount("leader-election-controller"),
    ],
  },
  {
    namespace: "kube-system",
    name: "system::leader-locking-kube-scheduler",
    rules: leaderLockRules,
    subjects: [user("system:kube-scheduler"), systemServiceAccount("kube-scheduler")],
  },
  {
    namespace: "kube-system",
    name: "system:controller:bootstrap-signer",
    rules: [allow(readVerbs, "", "secrets")],
    subjects: [systemServiceAccount("bootstrap-signer")],
  },
  {
    namespace: "kube-system",
    name: "system:controller:cloud-provider",
    rules: [allow(`create ${readVerbs}`, "", "configmaps")],
    subjects: [systemServiceAccount("cloud-provider")],
  },
  {
    namespace: "kube-system",
    name: "system:controller:token-cleaner",
    rules: [allow(`${readVerbs} delete`, "", "secrets"), eventsRule],
    subjects: [systemServiceAccount("token-cleaner")],
  },
  {
    namespace: "kube-public",
    name: "system:controller:bootstrap-signer",
    rules: [allow(readVerbs, "", "configmaps"), allowNamed("update", "", "configmaps", "cluster-info"), eventsRule],
    subjects: [systemServiceAccount("bootstrap-signer")],
  },
];

export function defaultRoles(): Role[] {
  return namespacedRoles.map(({ namespace, name, rules }) => ({
    metadata: metadataOf(name, {}, namespace),
    rules: rules.map((rule) => rule()),
  }));
}

export function defaultRoleBindings(): RoleBinding[] {
  return namespacedRoles.map(({ namespace, name, subjects, binding = name }) => ({
    metadata: metadataOf(binding, {}, namespace),
    roleRef: roleRef("Role", name),
    subjects: [...subjects],
  }));
}
