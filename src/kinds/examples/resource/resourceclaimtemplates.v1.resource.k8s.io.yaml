apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: { name: one-gpu }
spec:
  metadata: { labels: { app: web } }
  spec:
    devices:
      requests:
        - name: gpu
          firstAvailable: [{ name: large, deviceClassName: gpu }, { name: small, deviceClassName: small-gpu, count: 2 }]
