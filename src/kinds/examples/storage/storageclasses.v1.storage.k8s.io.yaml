apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: fast, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: example.com/disks
parameters: { kind: ssd }
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
