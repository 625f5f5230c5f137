/** The default API Priority and Fairness objects of every cluster, as in Kubernetes 1.37. */
import type { FlowSchema, PolicyRulesWithSubjects, ResourcePolicyRule, Subject } from "./flow_schema.ts";
import type { PriorityLevelConfiguration } from "./priority_level_configuration.ts";

const annotations = { "apf.kubernetes.io/autoupdate-spec": "true" };

/**
 * The queuing priority levels, as [concurrency shares, lendable percent, queues, hand size]. Each queue holds up to 50
 * requests.
 */
const queuingLevels: Readonly<Record<string, readonly [number, number, number, number]>> = {
  system: [30, 33, 64, 6],
  "node-high": [40, 25, 64, 6],
  "leader-election": [10, 0, 16, 4],
  "workload-high": [40, 50, 128, 6],
  "workload-low": [100, 90, 128, 6],
  "global-default": [20, 50, 128, 6],
};

export const defaultPriorityLevels: readonly PriorityLevelConfiguration[] = [
  {
    metadata: { name: "exempt", annotations },
    spec: { type: "Exempt", exempt: { nominalConcurrencyShares: 0, lendablePercent: 0 } },
  },
  {
    metadata: { name: "catch-all", annotations },
    spec: {
      type: "Limited",
      limited: { nominalConcurrencyShares: 5, lendablePercent: 0, limitResponse: { type: "Reject" } },
    },
  },
  ...Object.entries(queuingLevels).map(([name, [nominalConcurrencyShares, lendablePercent, queues, handSize]]) => ({
    metadata: { name, annotations },
    spec: {
      type: "Limited",
      limited: {
        nominalConcurrencyShares,
        lendablePercent,
        limitResponse: { type: "Queue", queuing: { queues, handSize, queueLengthLimit: 50 } },
      },
    },
  })),
];

const group = (name: string): Subject => ({ kind: "Group", group: { name } });
const user = (name: string): Subject => ({ kind: "User", user: { name } });
const kubeSystemServiceAccount = (name: string): Subject => ({
  kind: "ServiceAccount",
  serviceAccount: { namespace: "kube-system", name },
});
const allUsers = [group("system:unauthenticated"), group("system:authenticated")];

function resourceRule(
  verbs: string[],
  apiGroups: string[],
  resources: string[],
  overrides: Partial<ResourcePolicyRule> = {},
) {
  return { verbs, apiGroups, resources, namespaces: ["*"], ...overrides };
}
const matchAllRules = {
  resourceRules: [resourceRule(["*"], ["*"], ["*"], { clusterScope: true })],
  nonResourceRules: [{ verbs: ["*"], nonResourceURLs: ["*"] }],
};
const leaderElectionRule = resourceRule(["get", "create", "update"], ["coordination.k8s.io"], ["leases"]);

function flowSchema(
  name: string,
  matchingPrecedence: number,
  level: string,
  distinguisher: "ByUser" | "ByNamespace" | undefined,
  ...rules: PolicyRulesWithSubjects[]
): FlowSchema {
  const distinguisherMethod = distinguisher === undefined ? {} : { distinguisherMethod: { type: distinguisher } };
  const spec = { matchingPrecedence, priorityLevelConfiguration: { name: level }, ...distinguisherMethod, rules };
  return { metadata: { name, annotations }, spec };
}

export const defaultFlowSchemas: readonly FlowSchema[] = [
  flowSchema("exempt", 1, "exempt", undefined, { subjects: [group("system:masters")], ...matchAllRules }),
  flowSchema("probes", 2, "exempt", undefined, {
    subjects: allUsers,
    nonResourceRules: [{ verbs: ["get"], nonResourceURLs: ["/healthz", "/readyz", "/livez"] }],
  }),
  flowSchema("system-leader-election", 100, "leader-election", "ByUser", {
    subjects: [user("system:kube-controller-manager"), user("system:kube-scheduler")],
    resourceRules: [leaderElectionRule],
  }),
  flowSchema("endpoint-controller", 150, "workload-high", "ByUser", {
    subjects: [user("system:kube-controller-manager"), kubeSystemServiceAccount("endpoint-controller")],
    resourceRules: [resourceRule(["get", "create", "update"], [""], ["endpoints"])],
  }),
  flowSchema("workload-leader-election", 200, "leader-election", "ByUser", {
    subjects: [kubeSystemServiceAccount("*")],
    resourceRules: [leaderElectionRule],
  }),
  flowSchema("system-node-high", 400, "node-high", "ByUser", {
    subjects: [group("system:nodes")],
    resourceRules: [
      resourceRule(["*"], [""], ["nodes", "nodes/status"], { clusterScope: true }),
      resourceRule(["*"], ["coordination.k8s.io"], ["leases"]),
    ],
  }),
  flowSchema("system-nodes", 500, "system", "ByUser", { subjects: [group("system:nodes")], ...matchAllRules }),
  flowSchema("kube-controller-manager", 800, "workload-high", "ByNamespace", {
    subjects: [user("system:kube-controller-manager")],
    ...matchAllRules,
  }),
  flowSchema("kube-scheduler", 800, "workload-high", "ByNamespace", {
    subjects: [user("system:kube-scheduler")],
    ...matchAllRules,
  }),
  flowSchema("kube-system-service-accounts", 900, "workload-high", "ByNamespace", {
    subjects: [kubeSystemServiceAccount("*")],
    ...matchAllRules,
  }),
  flowSchema("service-accounts", 9000, "workload-low", "ByUser", {
    subjects: [group("system:serviceaccounts")],
    ...matchAllRules,
  }),
  flowSchema("global-default", 9900, "global-default", "ByUser", { subjects: allUsers, ...matchAllRules }),
  flowSchema("catch-all", 10000, "catch-all", "ByUser", { subjects: allUsers, ...matchAllRules }),
];
