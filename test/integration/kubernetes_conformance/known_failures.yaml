# Each stable test of Kubernetes' end-to-end suite that does not pass. A run fails on any other failure, and on a listed
# test that passes.
#
#   cause   limit: a documented limit of Wherry; difference: a deliberate one; machine: the test's host or enclosure
#   run     false if the tests cannot even start
#   tests   parts of test names

- cause: machine
  reason: Needs a cloud provider, SSH access to the nodes, or Windows
  run: false
  tests:
    - "[Provider:"
    - "[sig-windows]"
    - "[Driver: azure-"
    - "[Driver: cinder]"
    - "[Driver: pd.csi.storage.gke.io]"
    - "[Driver: vsphere]"
    - "[LocalVolumeType: gce-localssd-scsi-fs]"

- cause: machine
  reason: Needs the CSI hostpath driver, whose Go module was not available
  run: false
  tests:
    - "[Driver: csi-hostpath]"
    - "[sig-storage] CSI Mock"
    - "[sig-storage] MutableCSINodeAllocatableCount"
    - "[sig-storage] Volume metrics"

- cause: machine
  reason: Needs NFS in the kernel, and an image of an NFS server
  run: false
  tests:
    - "[Driver: nfs"
    - "[sig-storage] PersistentVolumes NFS"
    - DynamicProvisioner External should let an external dynamic provisioner

- cause: machine
  reason: Needs AppArmor in the kernel
  run: false
  tests: ["[sig-node] AppArmor load AppArmor profiles"]

- cause: machine
  reason: Needs CockroachDB's image
  run: false
  tests: [should creating a working CockroachDB cluster]

- cause: limit
  reason: Wherry has no dynamic resource allocation
  run: false
  tests: ["[sig-node] [DRA] control plane", "[sig-node] [DRA] ResourceSlice Controller"]

- cause: machine
  reason: Needs dummy network interfaces in the kernel
  tests: [PrivilegedPod should enable privileged commands]

- cause: limit
  reason: The kubelet does not serve the host's logs
  tests: [Proxy version v1 should proxy logs on node]

- cause: difference
  reason: The health checks have the names of Wherry's own startup steps, not those of kube-apiserver's
  tests: [health handlers should contain necessary checks]

- cause: difference
  reason: DNS is built in, so there is no CoreDNS pod to reconfigure and restart
  tests: ["[sig-network] DNS configMap nameserver"]

- cause: difference
  reason: There is no kube-proxy, so port 10249 does not serve its mode. Its health port, 10256, is served
  tests: [Networking should check kube-proxy urls]

- cause: difference
  reason: A hostPath under /var/lib/kubelet is mapped to the data directory, where the test's host command does not look
  tests: [Mount propagation should propagate mounts within defined scopes]

- cause: difference
  reason: A new cluster has a default IngressClass, and the test expects none
  tests: [DefaultIngressClass should not set default value if no default IngressClass]

- cause: limit
  reason: The file system of a local volume on a block device does not grow with its claim
  tests: [loopback local block volume should support online expansion on node]

- cause: machine
  reason: The stand-in for the agnhost image has no CoreDNS, which this test runs as its name server
  tests: [DNS should support configurable pod resolv.conf]
