apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: example, namespace: default }
rules:
  - { verbs: [get, list, watch], apiGroups: [""], resources: [pods, pods/log] }
