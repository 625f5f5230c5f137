apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: { name: boat-gpu }
spec:
  driver: gpu.example.com
  nodeName: boat
  pool: { name: boat, generation: 1, resourceSliceCount: 1 }
  devices: [{ name: gpu-0, attributes: { model: { string: A1 } }, capacity: { memory: { value: 8Gi } } }]
