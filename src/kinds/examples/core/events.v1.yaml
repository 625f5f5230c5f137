apiVersion: v1
kind: Event
metadata: { name: web.1 }
involvedObject: { apiVersion: v1, kind: Pod, name: web, namespace: default }
reason: Started
message: Started container nginx
type: Normal
source: { component: kubelet, host: boat }
count: 1
firstTimestamp: "2026-01-02T03:00:00Z"
lastTimestamp: "2026-01-02T03:00:00Z"
