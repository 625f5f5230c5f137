apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: { name: guarded }
handler: runsc
overhead: { podFixed: { memory: 16Mi } }
scheduling: { nodeSelector: { runtime: gvisor } }
