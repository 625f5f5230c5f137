apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata: { name: quick }
driverName: disks.example.com
parameters: { iops: "4000" }
