apiVersion: resource.k8s.io/v1
kind: DeviceTaintRule
metadata: { name: broken-gpu }
spec:
  deviceSelector: { driver: gpu.example.com, pool: n1, device: gpu-0 }
  taint: { key: example.com/broken, value: fan, effect: NoExecute }
status:
  conditions:
    - {
        type: EvictionInProgress,
        status: "False",
        reason: Completed,
        message: done,
        lastTransitionTime: "2026-01-02T03:04:05Z",
      }
