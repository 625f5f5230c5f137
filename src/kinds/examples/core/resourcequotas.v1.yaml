apiVersion: v1
kind: ResourceQuota
metadata: { name: example }
spec:
  hard: { pods: "10", requests.cpu: "4", limits.memory: 8Gi, count/deployments.apps: "5" }
status:
  hard: { pods: "10" }
  used: { pods: "1" }
