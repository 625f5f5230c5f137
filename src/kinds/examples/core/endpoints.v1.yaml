apiVersion: v1
kind: Endpoints
metadata: { name: web }
subsets: [{ addresses: [{ ip: 10.42.0.7 }], ports: [{ name: http, port: 8080 }] }]
