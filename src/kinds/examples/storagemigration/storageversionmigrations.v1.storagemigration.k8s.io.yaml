apiVersion: storagemigration.k8s.io/v1
kind: StorageVersionMigration
metadata: { name: cronjobs }
spec:
  resource: { group: batch, resource: cronjobs }
status:
  resourceVersion: "12"
  conditions:
    - {
        type: Running,
        status: "True",
        reason: StorageVersionMigrationInProgress,
        message: started,
        lastTransitionTime: "2026-01-02T03:04:05Z",
      }
