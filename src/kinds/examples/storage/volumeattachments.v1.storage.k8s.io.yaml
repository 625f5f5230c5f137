apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: { name: ledger-boat }
spec: { attacher: disks.example.com, nodeName: boat, source: { persistentVolumeName: ledger } }
status: { attached: true, attachmentMetadata: { path: /dev/vdb } }
