apiVersion: v1
kind: PodTemplate
metadata: { name: web }
template:
  metadata: { labels: { app: web } }
  spec: { containers: [{ name: nginx, image: nginx }] }
