apiVersion: networking.k8s.io/v1
kind: ServiceCIDR
metadata: { name: more }
spec: { cidrs: [10.44.0.0/24] }
status:
  conditions: [{ type: Ready, status: "True", reason: "", message: "", lastTransitionTime: "2026-01-02T03:00:00Z" }]
