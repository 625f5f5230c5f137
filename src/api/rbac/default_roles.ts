/**
 * Kubernetes' default roles and bindings, plus Wherry's own, which have the name prefix "wherry:". Each rule is written
 * as `on(verbs, apiGroups, resources)`, with space-separated lists. scripts/kubernetes_api/default_roles.test.ts
 * compares the roles with the pinned Kubernetes release.
 */
import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import type { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import type { Role } from "../../kinds/rbac/role.ts";
import type { RoleBinding } from "../../kinds/rbac/role_binding.ts";
import { type RoleRef, rbacGroup, type Subject } from "../../kinds/rbac/subject.ts";
import { controllerRules } from "./default_controller_roles.ts";
import { nodeRules } from "./node_rules.ts";
import { allVerbs, eventsRule, on, onNamed, paths, type RuleSpec, read, readWrite, write } from "./rule_builders.ts";

const certificatesGroup = "certificates.k8s.io";
const kubeletSigner = "kubernetes.io/kube-apiserver-client-kubelet";

const viewRules: readonly RuleSpec[] = [
  on(read, "", "pods replicationcontrollers replicationcontrollers/scale serviceaccounts services services/status"),
  on(read, "", "endpoints persistentvolumeclaims persistentvolumeclaims/status configmaps"),
  on(read, "", "limitranges resourcequotas bindings events pods/status resourcequotas/status namespaces/status"),
  on(read, "", "replicationcontrollers/status pods/log"),
  // Through a RoleBinding, this grants access only to the binding's namespace.
  on(read, "", "namespaces"),
  on(read, "discovery.k8s.io", "endpointslices"),
  on(
    read,
    "apps",
    "controllerrevisions statefulsets statefulsets/status statefulsets/scale daemonsets daemonsets/status",
  ),
  on(read, "apps", "deployments deployments/status deployments/scale replicasets replicasets/status replicasets/scale"),
  on(read, "autoscaling", "horizontalpodautoscalers horizontalpodautoscalers/status"),
  on(read, "batch", "jobs jobs/status cronjobs cronjobs/status"),
  on(read, "extensions", "daemonsets daemonsets/status deployments deployments/scale deployments/status ingresses"),
  on(read, "extensions", "ingresses/status replicasets replicasets/scale replicasets/status networkpolicies"),
  on(read, "extensions", "replicationcontrollers/scale"),
  on(read, "policy", "poddisruptionbudgets poddisruptionbudgets/status"),
  on(read, "networking.k8s.io", "networkpolicies ingresses ingresses/status"),
  on(read, "events.k8s.io", "events"),
  on(read, "resource.k8s.io", "resourceclaims resourceclaims/status resourceclaimtemplates"),
];

const editRules: readonly RuleSpec[] = [
  on(read, "", "pods/attach pods/proxy pods/exec pods/portforward secrets services/proxy"),
  on("impersonate", "", "serviceaccounts"),
  on(write, "", "pods pods/attach pods/proxy pods/exec pods/portforward"),
  on("create", "", "pods/eviction"),
  on(write, "", "replicationcontrollers replicationcontrollers/scale serviceaccounts services services/proxy"),
  on(write, "", "persistentvolumeclaims configmaps secrets events"),
  on("create", "", "serviceaccounts/token"),
  on(write, "apps", "statefulsets statefulsets/scale daemonsets deployments deployments/scale deployments/rollback"),
  on(write, "apps", "replicasets replicasets/scale"),
  on(write, "autoscaling", "horizontalpodautoscalers"),
  on(write, "batch", "jobs cronjobs"),
  on(write, "extensions", "daemonsets deployments deployments/scale deployments/rollback ingresses replicasets"),
  on(write, "extensions", "replicasets/scale replicationcontrollers/scale networkpolicies"),
  on(write, "policy", "poddisruptionbudgets"),
  on(write, "networking.k8s.io", "networkpolicies ingresses"),
  on(readWrite, "coordination.k8s.io", "leases"),
  on(write, "events.k8s.io", "events"),
  on(write, "resource.k8s.io", "resourceclaims resourceclaimtemplates"),
];

const schedulerRules: readonly RuleSpec[] = [
  eventsRule,
  on("create", "coordination.k8s.io", "leases"),
  onNamed("get update list watch", "coordination.k8s.io", "leases", "kube-scheduler"),
  on(readWrite, "coordination.k8s.io", "leasecandidates"),
  on(read, "", "nodes"),
  on("get list watch delete", "", "pods"),
  on("create", "", "pods/binding bindings"),
  on("patch update", "", "pods/status"),
  on(read, "", "services replicationcontrollers"),
  on(read, "apps extensions", "replicasets"),
  on(read, "apps", "statefulsets"),
  on(read, "policy", "poddisruptionbudgets"),
  on(read, "", "persistentvolumeclaims persistentvolumes"),
  on("create", "authentication.k8s.io", "tokenreviews"),
  on("create", "authorization.k8s.io", "subjectaccessreviews"),
  on(read, "storage.k8s.io", "csinodes"),
  on(read, "storage.k8s.io", "volumeattachments"),
  on(read, "", "namespaces"),
  on(read, "storage.k8s.io", "csidrivers"),
  on(read, "storage.k8s.io", "csistoragecapacities"),
  on(read, "resource.k8s.io", "deviceclasses"),
  on(`${read} create update patch delete`, "resource.k8s.io", "resourceclaims"),
  on("update patch", "resource.k8s.io", "resourceclaims/binding"),
  on(`${read} update patch`, "resource.k8s.io", "resourceclaims/status"),
  on("update", "", "pods/finalizers"),
  on(read, "resource.k8s.io", "resourceslices devicetaintrules"),
];

const leaderLockRules = [on(`${read} create update`, "coordination.k8s.io", "leases leasecandidates")];

const healthPaths = "/livez /readyz /healthz";
const issuerPaths =
  "/.well-known/openid-configuration /.well-known/openid-configuration/ /openid/v1/jwks /openid/v1/jwks/";

const clusterRules: Readonly<Record<string, readonly RuleSpec[]>> = {
  "cluster-admin": [on(allVerbs, "*", "*"), paths(allVerbs, "*")],
  "system:discovery": [paths("get", `${healthPaths} /version /version/ /openapi /openapi/* /api /api/* /apis /apis/*`)],
  "system:monitoring": [
    paths("get", `/metrics /metrics/slis ${healthPaths} /livez/* /readyz/* /healthz/* /flagz /statusz`),
    on("get", "", "nodes/metrics"),
  ],
  "system:basic-user": [
    on("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
    on("create", "authentication.k8s.io", "selfsubjectreviews"),
  ],
  "system:public-info-viewer": [paths("get", `${healthPaths} /version /version/`)],
  "system:heapster": [on(read, "", "events pods nodes namespaces"), on(read, "extensions", "deployments")],
  "system:node": nodeRules,
  "system:node-problem-detector": [on("get", "", "nodes"), on("patch", "", "nodes/status"), eventsRule],
  "system:node-bootstrapper": [on(`create ${read}`, certificatesGroup, "certificatesigningrequests")],
  "system:auth-delegator": [
    on("create", "authentication.k8s.io", "tokenreviews"),
    on("create", "authorization.k8s.io", "subjectaccessreviews"),
  ],
  "system:kube-aggregator": [on(read, "", "services endpoints")],
  "system:kube-controller-manager": [
    eventsRule,
    on("create", "coordination.k8s.io", "leases"),
    onNamed("get update", "coordination.k8s.io", "leases", "kube-controller-manager"),
    on("create", "", "secrets serviceaccounts"),
    on("delete", "", "secrets"),
    on("get", "", "namespaces secrets serviceaccounts configmaps"),
    on("update", "", "secrets serviceaccounts"),
    on("create", "authentication.k8s.io", "tokenreviews"),
    on("create", "authorization.k8s.io", "subjectaccessreviews"),
    on("list watch", "*", "*"),
    on("create", "", "serviceaccounts/token"),
  ],
  "system:kube-dns": [on("list watch", "", "endpoints services")],
  "system:persistent-volume-provisioner": [
    on(`${read} create delete`, "", "persistentvolumes"),
    on(`${read} update`, "", "persistentvolumeclaims"),
    on(read, "storage.k8s.io", "storageclasses"),
    on("watch", "", "events"),
    eventsRule,
  ],
  "system:certificates.k8s.io:certificatesigningrequests:nodeclient": [
    on("create", certificatesGroup, "certificatesigningrequests/nodeclient"),
  ],
  "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient": [
    on("create", certificatesGroup, "certificatesigningrequests/selfnodeclient"),
  ],
  "system:volume-scheduler": [
    on(`${read} update patch`, "", "persistentvolumes"),
    on(read, "storage.k8s.io", "storageclasses"),
    on(`${read} update patch`, "", "persistentvolumeclaims"),
  ],
  "system:certificates.k8s.io:legacy-unknown-approver": [
    onNamed("approve", certificatesGroup, "signers", "kubernetes.io/legacy-unknown"),
  ],
  "system:certificates.k8s.io:kubelet-serving-approver": [
    onNamed("approve", certificatesGroup, "signers", "kubernetes.io/kubelet-serving"),
  ],
  "system:certificates.k8s.io:kube-apiserver-client-approver": [
    onNamed("approve", certificatesGroup, "signers", "kubernetes.io/kube-apiserver-client"),
  ],
  "system:certificates.k8s.io:kube-apiserver-client-kubelet-approver": [
    onNamed("approve", certificatesGroup, "signers", kubeletSigner),
  ],
  "system:service-account-issuer-discovery": [paths("get", issuerPaths)],
  "system:cluster-trust-bundle-discovery": [on(read, "certificates.k8s.io", "clustertrustbundles")],
  "system:kubelet-api-admin": [
    on(read, "", "nodes"),
    on("proxy", "", "nodes"),
    on(allVerbs, "", "nodes/proxy nodes/metrics nodes/stats nodes/log"),
    on(allVerbs, "", "nodes/pods nodes/healthz nodes/configz"),
  ],
  "system:node-proxier": [
    on("list watch", "", "services endpoints"),
    on(read, "", "nodes"),
    eventsRule,
    on("list watch", "networking.k8s.io", "servicecidrs"),
    on("list watch", "discovery.k8s.io", "endpointslices"),
  ],
  "system:kube-scheduler": schedulerRules,
  /**
   * Wherry-specific. Lets a server that runs an older release forward log and exec requests to the server on a pod's
   * node.
   */
  "wherry:servers": [
    on("get create", "", "pods/log pods/exec pods/attach pods/portforward"),
    on(allVerbs, "", "nodes/proxy"),
    on("list", "", "events"),
  ],
  /** Wherry-specific. Lets a user build images. It is not part of `edit` or `admin`, and is bound to no one. */
  "wherry:builder": [on("create", "wherry", "builds")],
  /** Wherry-specific. Lets a node create and delete the volumes on its own disk. */
  "wherry:local-path": [
    on(readWrite, "", "persistentvolumes"),
    on(`${read} update`, "", "persistentvolumeclaims"),
    on("update", "", "persistentvolumeclaims/status"),
    on(read, "storage.k8s.io", "storageclasses"),
    on(readWrite, "storage.k8s.io", "csistoragecapacities"),
    eventsRule,
  ],
  /**
   * Wherry-specific. All of Wherry's controllers share this role, whereas Kubernetes has one role per controller. It
   * does not include the verbs impersonate and bind.
   */
  "wherry:controllers": [
    on(readWrite, "*", "*"),
    on("escalate", rbacGroup, "clusterroles"),
    on("approve sign", certificatesGroup, "signers"),
    onNamed("attest", certificatesGroup, "signers", "kubernetes.io/kube-apiserver-serving"),
  ],
};

/**
 * The aggregated ClusterRoles, which collect the rules of all roles with a matching label. `aggregatedInto` names the
 * role that in turn aggregates this one.
 */
const aggregatedRoles: readonly {
  readonly name: string;
  readonly aggregatedInto?: string;
  readonly rules: readonly RuleSpec[];
}[] = [
  {
    name: "admin",
    rules: [
      on("create", "authorization.k8s.io", "localsubjectaccessreviews"),
      on(readWrite, rbacGroup, "roles rolebindings"),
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

const gatewayRoutes = "httproutes grpcroutes tlsroutes tcproutes udproutes backendtlspolicies";
const gatewayParents = "gateways listenersets referencegrants";

/**
 * Wherry-specific Gateway API rules for the aggregated roles. Only `admin` can write Gateways and ListenerSets, which
 * open ports, and ReferenceGrants, which let other namespaces refer to Services and Secrets.
 */
const gatewayRules: Readonly<Record<string, RuleSpec>> = {
  view: on(read, gatewayGroup, `${gatewayRoutes} ${gatewayParents}`),
  edit: on(write, gatewayGroup, gatewayRoutes),
  admin: on(write, gatewayGroup, gatewayParents),
};

export function defaultClusterRoles(): ClusterRole[] {
  const plainRoles = Object.entries({ ...clusterRules, ...controllerRules() });
  return [
    ...plainRoles.map(([name, rules]) => ({ metadata: metadataOf(name), rules: rules.map((rule) => rule()) })),
    ...Object.entries(gatewayRules).map(([role, rule]) => ({
      metadata: metadataOf(`wherry:gateway-api:aggregate-to-${role}`, { [aggregationLabel(role)]: "true" }),
      rules: [rule()],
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
      rules: [on(read, "metrics.k8s.io", "pods nodes")()],
    },
  ];
}

const user = (name: string): Subject => ({ kind: "User", apiGroup: rbacGroup, name });
const group = (name: string): Subject => ({ kind: "Group", apiGroup: rbacGroup, name });
const systemServiceAccount = (name: string): Subject => ({ kind: "ServiceAccount", name, namespace: "kube-system" });
const roleRef = (kind: "Role" | "ClusterRole", name: string): RoleRef => ({ apiGroup: rbacGroup, kind, name });

export function defaultClusterRoleBindings(): ClusterRoleBinding[] {
  const everyone = group("system:authenticated");
  const bindings: readonly (readonly [string, readonly Subject[], string?])[] = [
    ["cluster-admin", [group("system:masters")]],
    ["system:monitoring", [group("system:monitoring")]],
    ["system:discovery", [everyone]],
    ["system:basic-user", [everyone]],
    ["system:public-info-viewer", [everyone, group("system:unauthenticated")]],
    ["system:node-proxier", [user("system:kube-proxy")]],
    ["system:kube-controller-manager", [user("system:kube-controller-manager")]],
    ["system:kube-dns", [systemServiceAccount("kube-dns")]],
    ["system:kube-scheduler", [user("system:kube-scheduler")]],
    ["system:volume-scheduler", [user("system:kube-scheduler")]],
    // node_authorizer.ts authorizes nodes, so this binding has no subjects.
    ["system:node", []],
    ["system:service-account-issuer-discovery", [group("system:serviceaccounts")]],
    ["system:cluster-trust-bundle-discovery", [group("system:serviceaccounts")]],
    ["wherry:servers", [group("system:wherry:servers")]],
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
  readonly rules: readonly RuleSpec[];
  readonly subjects: readonly Subject[];
  /** The binding's name, if it differs from the role's. */
  readonly binding?: string;
}[] = [
  {
    namespace: "kube-system",
    name: "extension-apiserver-authentication-reader",
    rules: [onNamed(read, "", "configmaps", "extension-apiserver-authentication")],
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
    rules: [on(read, "", "secrets")],
    subjects: [systemServiceAccount("bootstrap-signer")],
  },
  {
    namespace: "kube-system",
    name: "system:controller:cloud-provider",
    rules: [on(`create ${read}`, "", "configmaps")],
    subjects: [systemServiceAccount("cloud-provider")],
  },
  {
    namespace: "kube-system",
    name: "system:controller:token-cleaner",
    rules: [on(`${read} delete`, "", "secrets"), eventsRule],
    subjects: [systemServiceAccount("token-cleaner")],
  },
  {
    namespace: "kube-public",
    name: "system:controller:bootstrap-signer",
    rules: [on(read, "", "configmaps"), onNamed("update", "", "configmaps", "cluster-info"), eventsRule],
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
