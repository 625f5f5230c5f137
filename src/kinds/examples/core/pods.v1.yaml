apiVersion: v1
kind: Pod
metadata: { name: web, labels: { app: web } }
spec:
  containers:
    - name: nginx
      image: nginx:1.29
      ports: [{ containerPort: 80 }]
      resources: { requests: { cpu: 100m, memory: 32Mi } }
  terminationGracePeriodSeconds: 0
status: { phase: Running, podIP: 10.42.0.7, podIPs: [{ ip: 10.42.0.7 }] }
