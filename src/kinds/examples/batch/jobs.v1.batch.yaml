apiVersion: batch/v1
kind: Job
metadata: { name: sum }
spec:
  completions: 3
  parallelism: 2
  completionMode: Indexed
  backoffLimitPerIndex: 1
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: { containerName: sum, operator: In, values: [1, 42] }
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget }]
  template:
    spec:
      restartPolicy: Never
      containers: [{ name: sum, image: busybox, command: [echo, "3"] }]
status: { active: 1, ready: 1, succeeded: 1, completedIndexes: "0", startTime: "2026-01-02T03:00:00Z" }
