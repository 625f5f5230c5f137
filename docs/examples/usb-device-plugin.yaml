# Offers each /dev/ttyUSB* as the resource example.com/stick. See docs/kubernetes/guides/devices.md.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: device-plugin, namespace: kube-system}
spec:
  selector:
    matchLabels: {app: device-plugin}
  template:
    metadata:
      labels: {app: device-plugin}
    spec:
      priorityClassName: system-node-critical
      containers:
        - name: plugin
          image: squat/generic-device-plugin
          args:
            - --domain=example.com
            - '--device={"name": "stick", "groups": [{"paths": [{"path": "/dev/ttyUSB*", "mountPath": "/dev/stick"}]}]}'
          securityContext: {privileged: true}
          volumeMounts:
            - {name: plugins, mountPath: /var/lib/kubelet/device-plugins}
            - {name: dev, mountPath: /dev}
      volumes:
        - {name: plugins, hostPath: {path: /var/lib/kubelet/device-plugins}}
        - {name: dev, hostPath: {path: /dev}}
