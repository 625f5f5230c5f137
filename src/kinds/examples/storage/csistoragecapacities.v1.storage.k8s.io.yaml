apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: { name: boat-fast }
storageClassName: fast
nodeTopology: { matchLabels: { example.com/zone: cabin } }
capacity: 100Gi
