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
  tests: ["[sig-node] [DRA]"]
