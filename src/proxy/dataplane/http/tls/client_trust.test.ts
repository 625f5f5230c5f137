import { expect, test } from "bun:test";
import { ClientTrusts } from "./client_trust.ts";

const route = (ca: string, createdAt: string) => ({
  key: ca,
  path: { type: "prefix" as const, value: `/${ca}` },
  filters: [
    { type: "clientCertificate" as const, ca, createdAt, verify: "on" as const, depth: 1, passCertificate: false },
  ],
  backends: [],
});
const [older, newer] = [route("older", "2026-01-01T00:00:00Z"), route("newer", "2026-02-01T00:00:00Z")];

test.each(["", "*.test", "app.test"])(
  "the oldest CA of the host %p applies, whatever the order of its routes",
  (name) => {
    for (const routes of [
      [older, newer],
      [newer, older],
    ])
      expect(new ClientTrusts([{ port: 443, tls: true, hosts: [{ name, routes }] }]).for("app.test")?.ca).toBe("older");
  },
);

test.each(["", "*.test"])("a route that is copied from the host %p does not replace an exact host's CA", (name) => {
  const hosts = [
    { name, routes: [older] },
    { name: "app.test", routes: [older, newer] },
  ];
  const trusts = new ClientTrusts([{ port: 443, tls: true, hosts }]);
  expect([trusts.for("app.test")?.ca, trusts.for("other.test")?.ca]).toEqual(["newer", "older"]);
});
