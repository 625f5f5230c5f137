import { expect, test } from "bun:test";
import type { HttpRoute } from "../../../../ingress/http_state.ts";
import { ClientTrustTable } from "./client_trust.ts";

const settings = { type: "clientCertificate", verify: "on", depth: 1, passCertificate: false } as const;

const route = (ca: string, extra: { readonly inHandshake?: true } = {}): HttpRoute => ({
  key: ca,
  path: { type: "prefix", value: "/" },
  filters: [{ ...settings, ca, ...extra }],
  backends: [],
});
const createTrustTable = (routes: readonly HttpRoute[], previous?: ClientTrustTable) =>
  new ClientTrustTable([{ port: 443, tls: true, hosts: [{ name: "", routes }] }], previous);
/** Returns the client certificate settings of a host that has these routes. */
const hostTrustFor = (...routes: HttpRoute[]) => createTrustTable(routes).forServerName("app.test");

test("the handshake advertises each CA once, and advertises no CAs if they are too large in total", () => {
  expect(hostTrustFor(route("a"), route("b"), route("a"))?.advertisedCas).toBe("ab");
  expect(hostTrustFor(route("a"), route("b".repeat(32 << 10)))?.advertisedCas).toBe("");
});

test("the handshake requires a client certificate only if every route sets inHandshake and has the same CA", () => {
  const strictRoute = (ca: string) => route(ca, { inHandshake: true });
  expect(hostTrustFor(strictRoute("a"), strictRoute("a"))?.requiredCa?.ca).toBe("a");
  for (const other of [strictRoute("b"), route("a"), { ...route("a"), filters: [] }])
    expect(hostTrustFor(strictRoute("a"), other)?.requiredCa).toBeUndefined();
});

test("a host keeps the same ClientTrust object while its CAs are unchanged, so that its TLS context is reused", () => {
  const before = createTrustTable([route("a"), route("b")]);
  expect(createTrustTable([route("a"), route("b")], before).forServerName("app.test")).toBe(
    before.forServerName("app.test"),
  );
  expect(createTrustTable([route("a"), route("c")], before).forServerName("app.test")).not.toBe(
    before.forServerName("app.test"),
  );
});
