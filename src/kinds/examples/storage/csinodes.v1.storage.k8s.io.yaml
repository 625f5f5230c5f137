apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: { name: boat }
spec:
  {
    drivers: [{ name: disks.example.com, nodeID: boat-1, topologyKeys: [example.com/zone], allocatable: { count: 8 } }],
  }
status: {}
