import { expect, test } from "bun:test";
import { AddressPool } from "./load_balancer_pool.ts";

const poolOf = (...parts: string[]) => {
  const pool = AddressPool.parse(parts);
  if (pool === undefined) throw new Error(`no pool: ${parts}`);
  return pool;
};

test("a pool consists of ranges, CIDRs and single addresses", () => {
  const pool = poolOf("192.0.2.100-192.0.2.101", "192.0.2.128/31", "198.51.100.7");
  const has = (address: string) => pool.has(address);
  expect(["192.0.2.100", "192.0.2.101", "192.0.2.128", "192.0.2.129", "198.51.100.7"].every(has)).toBe(true);
  expect(["192.0.2.99", "192.0.2.102", "192.0.2.130", "2001:db8::1", "", "boat"].some(has)).toBe(false);
  expect([pool.overlaps("192.0.2.0/24"), pool.overlaps("10.42.0.0/16")]).toEqual([true, false]);
  expect(`${pool}`).toBe("192.0.2.100-192.0.2.101,192.0.2.128/31,198.51.100.7");
});

test("addresses are assigned in order, skipping those that end in 0 or 255", () => {
  const pool = poolOf("192.0.2.254-192.0.3.2");
  const assigned: string[] = [];
  for (
    let found = pool.firstFree(() => true);
    found !== undefined;
    found = pool.firstFree((candidate) => !assigned.includes(candidate))
  )
    assigned.push(found);
  expect(assigned).toEqual(["192.0.2.254", "192.0.3.1", "192.0.3.2"]);
});

test.each([["boat"], ["192.0.2.9-192.0.2.1"], ["192.0.2.1/24"], ["2001:db8::/120"], ["192.0.2.1-192.0.2.2-192.0.2.3"]])(
  "%s is not a valid pool",
  (part) => {
    expect(AddressPool.parse([part])).toBeUndefined();
  },
);
