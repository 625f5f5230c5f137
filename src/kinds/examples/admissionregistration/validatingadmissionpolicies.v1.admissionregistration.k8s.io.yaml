apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: replicas.example.com }
spec:
  matchConstraints:
    resourceRules: [{ operations: [CREATE, UPDATE], apiGroups: [apps], apiVersions: [v1], resources: [deployments] }]
  matchConditions: [{ name: not-the-system, expression: "!request.userInfo.username.startsWith('system:')" }]
  variables: [{ name: replicas, expression: object.spec.replicas }]
  validations:
    [
      {
        expression: variables.replicas <= 5,
        messageExpression: "'too many: ' + string(variables.replicas)",
        reason: Forbidden,
      },
    ]
  auditAnnotations: [{ key: replicas, valueExpression: string(variables.replicas) }]
status:
  observedGeneration: 1
