apiVersion: v1
kind: Node
metadata: { name: boat }
spec: { podCIDR: 10.42.0.0/24, podCIDRs: [10.42.0.0/24] }
status:
  capacity: { cpu: "2", memory: 2Gi, pods: "110" }
  conditions: [{ type: Ready, status: "True", reason: KubeletReady, message: kubelet is posting ready status }]
