apiVersion: v1
kind: ComponentStatus
metadata: { name: etcd-0 }
conditions: [{ type: Healthy, status: "True", message: ok }]
