apiVersion: apps/v1
kind: DaemonSet
metadata: { name: logs }
spec:
  selector: { matchLabels: { app: logs } }
  template:
    metadata: { labels: { app: logs } }
    spec:
      nodeSelector: { kubernetes.io/os: linux }
      containers: [{ name: fluentd, image: fluentd }]
status: { currentNumberScheduled: 1, desiredNumberScheduled: 3, numberMisscheduled: 0, numberReady: 1 }
