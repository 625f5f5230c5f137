import { expect, test } from "bun:test";
import { k3sKindAdvice } from "./k3s_kinds.ts";

test.each([
  ["traefik.io/v1alpha1", "TLSStore", "tls.secretName"],
  ["traefik.containo.us/v1alpha1", "TLSOption", "client certificates"],
  ["traefik.containo.us/v1alpha1", "Middleware", "traefik.io/v1alpha1"],
])("%s %s gets advice", (apiVersion, kind, advice) => {
  expect(k3sKindAdvice(apiVersion, kind)).toContain(advice);
});
