apiVersion: v1
kind: LimitRange
metadata: { name: example }
spec:
  limits:
    - { type: Container, default: { memory: 512Mi }, defaultRequest: { memory: 256Mi }, max: { memory: 1Gi } }
    - { type: PersistentVolumeClaim, max: { storage: 10Gi } }
