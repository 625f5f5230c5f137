apiVersion: apps/v1
kind: ControllerRevision
metadata:
  name: db-1
  ownerReferences: [{ apiVersion: apps/v1, kind: StatefulSet, name: db, uid: u-1, controller: true }]
revision: 1
data: { spec: { template: { spec: { containers: [{ name: postgres, image: postgres:17 }] } } } }
