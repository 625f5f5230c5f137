apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ name: http, port: 80, targetPort: 8080 }] }
status:
  conditions:
    - { type: Ready, status: "True", reason: Served, message: "", lastTransitionTime: "2026-01-02T03:00:00Z" }
