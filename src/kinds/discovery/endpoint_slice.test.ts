import { expect, test } from "bun:test";
import { leaseKind } from "../coordination/lease.ts";
import { problemsOnCreate } from "../machinery/validation.test_support.ts";
import { endpointSliceKind } from "./endpoint_slice.ts";

const problems = (addressType: string, endpoint: object) =>
  problemsOnCreate(endpointSliceKind, { addressType, endpoints: [endpoint] });

test("hints may list at most eight zones, without duplicates", () => {
  const forZones = (...names: string[]) => ({
    addresses: ["10.0.0.1"],
    hints: { forZones: names.map((name) => ({ name })) },
  });
  expect(problems("IPv4", forZones("a", "b"))).toEqual([]);
  expect(problems("IPv4", forZones("a", "a"))).toEqual(['endpoints[0].hints.forZones[1].name: Duplicate value: "a"']);
  expect(problems("IPv4", forZones(..."abcdefghi"))).toEqual([
    "endpoints[0].hints.forZones: Too many: 9: must have at most 8 items",
  ]);
});

test("an FQDN address needs at least two labels", () => {
  expect(problems("FQDN", { addresses: ["db.example.com."] })).toEqual([]);
  expect(problems("FQDN", { addresses: ["db"] })).toEqual([
    'endpoints[0].addresses[0]: Invalid value: "db": should be a domain with at least two segments separated by dots',
  ]);
});

test("a Lease's preferredHolder requires a valid strategy", () => {
  expect(problemsOnCreate(leaseKind, { spec: { preferredHolder: "boat" } })).toEqual([
    "spec.preferredHolder: Forbidden: may only be specified if `strategy` is defined",
  ]);
  expect(
    problemsOnCreate(leaseKind, { spec: { preferredHolder: "boat", strategy: "OldestEmulationVersion" } }),
  ).toEqual([]);
  expect(problemsOnCreate(leaseKind, { spec: { strategy: "Best" } })).toEqual([
    'spec.strategy.strategy: Unsupported value: "Best": supported values: "OldestEmulationVersion"',
  ]);
});
