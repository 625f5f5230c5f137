apiVersion: v1
kind: Pod
metadata: { name: web }
spec: { containers: [{ name: nginx, image: nginx }] }
---
apiVersion: v1
kind: Binding
metadata: { name: web }
target: { apiVersion: v1, kind: Node, name: boat }
