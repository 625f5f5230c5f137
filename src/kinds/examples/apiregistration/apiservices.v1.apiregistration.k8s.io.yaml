apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: { name: v1beta1.custom.metrics.k8s.io }
spec:
  group: custom.metrics.k8s.io
  version: v1beta1
  service: { namespace: kube-system, name: metrics-server }
  insecureSkipTLSVerify: true
  groupPriorityMinimum: 100
  versionPriority: 100
status:
  conditions: [{ type: Available, status: "True", reason: Passed, message: all checks passed }]
