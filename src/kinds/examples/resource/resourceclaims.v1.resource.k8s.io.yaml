apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: { name: one-gpu }
spec: { devices: { requests: [{ name: gpu, exactly: { deviceClassName: gpu } }] } }
status:
  allocation: { devices: { results: [{ request: gpu, driver: gpu.example.com, pool: boat, device: gpu-0 }] } }
  reservedFor: [{ resource: pods, name: web, uid: 1a2b }]
