apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: { name: disks.example.com }
spec: { attachRequired: false, tokenRequests: [{ audience: disks, expirationSeconds: 3600 }] }
