apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: { name: team-labels.example.com }
spec:
  policyName: team-labels.example.com
  paramRef: { selector: { matchLabels: { kind: limits } }, parameterNotFoundAction: Allow }
