apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: { name: labels.example.com }
spec:
  policyName: labels.example.com
  paramRef: { selector: { matchLabels: { kind: limits } }, parameterNotFoundAction: Allow }
