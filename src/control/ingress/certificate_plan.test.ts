import { expect, test } from "bun:test";
import { ingressOf } from "../../ingress/objects.test_support.ts";
import { type HostClaim, HostOwners } from "../../ingress/owners/host_owners.ts";
import { tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import { certificateSpecs, hostsToOrder, renewalTimeMs } from "./certificate_plan.ts";

const dayMs = 86_400_000;

test("renewal is due after two thirds of the lifetime, or after half if the lifetime is under ten days", () => {
  const days = [90, 45, 6].map((lifetime) => renewalTimeMs({ notBeforeMs: 0, notAfterMs: lifetime * dayMs }) / dayMs);
  expect(days).toEqual([60, 30, 3]);
});

test("renewal is postponed while a host with DNS records fails validation, so that the host stays in the certificate", () => {
  const current = { certificate: "", key: "", names: ["a", "b"], notBeforeMs: 0, notAfterMs: 90 * dayMs };
  // Returns the hosts that would be ordered on the given day of the certificate's 90-day lifetime. Renewal is due from
  // day 60, and can be postponed until day 67.5, when a quarter of the lifetime remains.
  const hostsToOrderOn = (hosts: string[], failingHost: string, lacksDnsRecords: boolean, day: number) =>
    hostsToOrder(hosts, [{ host: failingHost, lacksDnsRecords }], current, day >= 60, day * dayMs);
  expect(hostsToOrderOn(["a", "b"], "b", /* lacksDnsRecords */ false, /* day */ 61)).toEqual([]);
  expect(hostsToOrderOn(["a", "b"], "b", false, 68)).toEqual(["a"]);
  expect(hostsToOrderOn(["a", "b"], "b", true, 61)).toEqual(["a"]);
  expect(hostsToOrderOn(["a", "b"], "b", true, 10)).toEqual([]);
  expect(hostsToOrderOn(["a", "b", "c"], "c", false, 10)).toEqual([]);
  expect(hostsToOrderOn(["a", "b", "c", "d"], "c", false, 10)).toEqual(["a", "b", "d"]);
});

test("the internal CA does not issue a wildcard that covers another namespace's host", () => {
  const tls = [{ secretName: "tls", hosts: ["*.example.com"] }];
  const ingress = ingressOf("web", { annotations: { [tlsAnnotation]: "internal" }, tls, paths: [] });
  const { namespace = "" } = ingress.metadata;
  const issuedHosts = (host: string, sharedWith?: string[]) => {
    const claims: HostClaim[] = [
      { namespace, host: "own.example.com", kind: "route", ageSortKey: "" },
      { namespace: "other", host, kind: "route", ageSortKey: "", sharedWith },
    ];
    return [...certificateSpecs([ingress], new HostOwners(claims, [])).values()].flatMap(({ hosts }) => hosts);
  };
  expect(issuedHosts("shop.example.com")).toEqual(["own.example.com"]);
  expect(issuedHosts("shop.example.com", [namespace])).toEqual(["*.example.com"]);
  expect(issuedHosts("a.shop.example.com")).toEqual(["*.example.com"]);
});
