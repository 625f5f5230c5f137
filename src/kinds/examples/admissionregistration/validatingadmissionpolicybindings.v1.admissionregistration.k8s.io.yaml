apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: replicas.example.com }
spec:
  policyName: replicas.example.com
  validationActions: [Deny, Audit]
  paramRef: { name: limits, namespace: default, parameterNotFoundAction: Deny }
  matchResources: { namespaceSelector: { matchLabels: { environment: test } } }
