apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: { name: reports }
spec:
  matchingPrecedence: 900
  priorityLevelConfiguration: { name: workload-low }
  distinguisherMethod: { type: ByUser }
  rules:
    - subjects: [{ kind: User, user: { name: reporter } }]
      resourceRules: [{ verbs: ["list"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"] }]
status:
  conditions: [{ type: Dangling, status: "False", reason: Found }]
