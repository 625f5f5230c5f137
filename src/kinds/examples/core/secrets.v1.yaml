apiVersion: v1
kind: Secret
metadata: { name: password }
type: Opaque
data: { word: c2VzYW1l }
