import { expect, test } from "bun:test";
import type { HttpRoute } from "../../../../ingress/http_state.ts";
import { ClientTrusts } from "./client_trust.ts";

const settings = { type: "clientCertificate", verify: "on", depth: 1, passCertificate: false } as const;

const route = (ca: string, extra: { readonly inHandshake?: true } = {}): HttpRoute => ({
  key: ca,
  path: { type: "prefix", value: "/" },
  filters: [{ ...settings, ca, ...extra }],
  backends: [],
});
const trustsOf = (routes: readonly HttpRoute[], previous?: ClientTrusts) =>
  new ClientTrusts([{ port: 443, tls: true, hosts: [{ name: "", routes }] }], previous);
/** Returns the client certificate settings of a host that has these routes. */
const trustOf = (...routes: HttpRoute[]) => trustsOf(routes).forServerName("app.test");

test("the handshake advertises each CA once, and advertises no CAs if they are too large in total", () => {
  expect(trustOf(route("a"), route("b"), route("a"))?.advertisedCas).toBe("ab");
  expect(trustOf(route("a"), route("b".repeat(32 << 10)))?.advertisedCas).toBe("");
});

test("invalid clients are disconnected only if every route requires the same CA", () => {
  const strictRoute = (ca: string) => route(ca, { inHandshake: true });
  expect(trustOf(strictRoute("a"), strictRoute("a"))?.required?.ca).toBe("a");
  for (const other of [strictRoute("b"), route("a"), { ...route("a"), filters: [] }])
    expect(trustOf(strictRoute("a"), other)?.required).toBeUndefined();
});

test("reuses the trust object of unchanged CAs, so that the TLS context is reused", () => {
  const before = trustsOf([route("a"), route("b")]);
  expect(trustsOf([route("a"), route("b")], before).forServerName("app.test")).toBe(before.forServerName("app.test"));
  expect(trustsOf([route("a"), route("c")], before).forServerName("app.test")).not.toBe(
    before.forServerName("app.test"),
  );
});
