apiVersion: networking.k8s.io/v1
kind: IPAddress
metadata: { name: 10.43.0.200 }
spec: { parentRef: { group: gateway.networking.k8s.io, resource: gateways, namespace: default, name: door } }
