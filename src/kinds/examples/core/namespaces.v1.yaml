apiVersion: v1
kind: Namespace
metadata: { name: shop, labels: { tier: test } }
status:
  phase: Active
  conditions:
    - { type: Named, status: "True", reason: Test, message: told, lastTransitionTime: "2026-01-02T03:00:00Z" }
