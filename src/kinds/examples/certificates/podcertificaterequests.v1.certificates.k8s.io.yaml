apiVersion: certificates.k8s.io/v1
kind: PodCertificateRequest
metadata: { name: web-1 }
spec:
  signerName: example.com/signer
  podName: web
  podUID: 6d7c1b0e-0000-4000-8000-000000000001
  serviceAccountName: default
  serviceAccountUID: 6d7c1b0e-0000-4000-8000-000000000002
  nodeName: n1
  nodeUID: 6d7c1b0e-0000-4000-8000-000000000003
  unverifiedUserAnnotations: { example.com/role: web }
  stubPKCS10Request: MIG6MGICAQAwADBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABPgEDfFHq6umtMtBoMe91w2HNKt023XFPoKQH/14D1JYRVrmVuJFTGgmQPI7xvJYUegUvFKpnejmQ+y14SM9v0mgADAKBggqhkjOPQQDAgNIADBFAiEAv0XSEHQGOqCw0XhMwEgLWxnQWUJ4PKnHOJPil5WfzG0CIHstFMbgRVeQzDkCxuRASM5UvPtI93pBTAAayLkjDBOp
status:
  conditions:
    - {
        type: Denied,
        status: "True",
        reason: NotAllowed,
        message: not this pod,
        lastTransitionTime: "2026-01-02T03:04:05Z",
      }
