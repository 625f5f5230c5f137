apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: web-1, labels: { kubernetes.io/service-name: web } }
addressType: IPv4
endpoints: [{ addresses: [10.42.0.7], conditions: { ready: true } }]
ports: [{ name: http, port: 8080, protocol: TCP }]
