import { expect, test } from "bun:test";
import { BlockList } from "node:net";
import * as fc from "fast-check";
import { CidrSet, clientKey, parseCidr } from "./cidr_set.ts";

test("parses ranges and bare addresses of both families", () => {
  expect(parseCidr("10.1.2.3/8")).toEqual({ family: "IPv4", value: 10n << 24n, prefixLength: 8 });
  expect(parseCidr("0.0.0.1")).toEqual({ family: "IPv4", value: 1n, prefixLength: 32 });
  expect(parseCidr("::1")).toEqual({ family: "IPv6", value: 1n, prefixLength: 128 });
  expect(parseCidr("::ffff:10.0.0.0/104")).toEqual(parseCidr("10.0.0.0/8"));
});

test.each(["", "all", "10.0.0.0/", "10.0.0.0/33", "10.0.0.256", "010.0.0.1", "10.0.0/8", "::/129", "::/1/1", " ::1"])(
  "rejects %j",
  (text) => {
    expect(parseCidr(text)).toBeUndefined();
    expect(new CidrSet([text]).has("10.0.0.1")).toBe(false);
  },
);

test("a range matches only its own family, and IPv4-mapped addresses count as IPv4", () => {
  const addresses = ["192.0.2.1", "::ffff:192.0.2.1", "2001:db8::1", "fe80::1%eth0", "", "192.0.2.0/24"];
  const matching = (cidr: string) => addresses.filter((address) => new CidrSet([cidr]).has(address));
  expect(matching("0.0.0.0/0")).toEqual(["192.0.2.1", "::ffff:192.0.2.1"]);
  expect(matching("::/0")).toEqual(["2001:db8::1", "fe80::1%eth0"]);
});

test("CidrSet matches the same addresses as BlockList from node:net", () => {
  const ipv6 = fc.array(fc.constantFrom("0", "1", "8000", "db8"), { minLength: 7, maxLength: 7 });
  const families = [
    { family: "ipv4", bits: 32, address: fc.ipV4() },
    { family: "ipv6", bits: 128, address: ipv6.map((groups) => `2001:${groups.join(":")}`) },
  ] as const;
  for (const { family, bits, address } of families)
    fc.assert(
      fc.property(address, fc.nat(bits), address, (base, length, client) => {
        const list = new BlockList();
        list.addSubnet(base, length, family);
        const set = new CidrSet([`${base}/${length}`]);
        expect([set.has(base), set.has(client)]).toEqual([true, list.check(client, family)]);
      }),
      { seed: 1 },
    );
});

test("clients are identified by IPv4 address or IPv6 /64", () => {
  expect(["192.0.2.1", "::ffff:192.0.2.1", "2001:db8:0:1:a::1", "2001:DB8:0:1::2"].map(clientKey)).toEqual([
    "192.0.2.1",
    "192.0.2.1",
    "2001:db8:0:1::/64",
    "2001:db8:0:1::/64",
  ]);
});

test("a pod's IPv6 address counts as its IPv4 address", () => {
  const matches = ["10.42.0.0/16", "::/0"].map((cidr) => new CidrSet([cidr]).has("fd77:6865:7272::a2a:5"));
  expect(matches).toEqual([true, false]);
});
