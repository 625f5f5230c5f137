apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: { name: tills }
value: 1000
description: What the shop cannot do without.
