apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: web }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: web }
  minReplicas: 2
  maxReplicas: 5
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: 70 } }
    - type: Pods
      pods: { metric: { name: requests }, target: { type: AverageValue, averageValue: 1k } }
  behavior: { scaleDown: { stabilizationWindowSeconds: 60 } }
status:
  currentReplicas: 2
  desiredReplicas: 3
  currentMetrics:
    - type: Resource
      resource: { name: cpu, current: { averageUtilization: 90, averageValue: 900m } }
  conditions: [{ type: AbleToScale, status: "True", reason: ReadyForNewScale }]
