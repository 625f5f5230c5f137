apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 5Gi } }
  storageClassName: fast
  volumeName: disk-1
status: { phase: Bound, accessModes: [ReadWriteOnce], capacity: { storage: 10Gi } }
