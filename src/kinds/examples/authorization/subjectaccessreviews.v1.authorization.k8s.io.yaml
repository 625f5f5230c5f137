apiVersion: authorization.k8s.io/v1
kind: SubjectAccessReview
spec: { user: jane, resourceAttributes: { verb: get, resource: pods } }
