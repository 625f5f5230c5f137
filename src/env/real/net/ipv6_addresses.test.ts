import { expect, test } from "bun:test";
import { reachableIpv6Addresses, stableIpv6Addresses } from "./ipv6_addresses.ts";

test("loopback, link-local and privacy addresses are left out", () => {
  const table = `00000000000000000000000000000001 01 80 10 80       lo
fe80000000000000020000fffe000001 02 40 20 80     eth0
20010db8000000000000000000000007 02 40 00 80     eth0
20010db800000000a1b2c3d4e5f60718 02 40 00 01     eth0
`;
  expect(stableIpv6Addresses(table)).toEqual(["2001:db8::7"]);
});

test.each([
  ["20010db8000000000000000000000007 02 40 00 80 eth0", false, ["2001:db8::7"]],
  ["20010db8000000000000000000000007 02 80 00 80 eth0", true, ["2001:db8::7"]],
  ["fd7a115ca1e000000000000000000007 02 80 00 80 tailscale0", false, []],
  ["fd000000000000000000000000000001 02 40 00 80 docker0", true, []],
  ["fd776865727200010000000000000001 01 80 00 a2 lo", true, []],
])("the reachable addresses of a host with %s, default route: %p", (table, hasDefaultRoute, expected) => {
  expect(reachableIpv6Addresses(table, () => hasDefaultRoute)).toEqual(expected);
});

test("public addresses come first, and a static one before an autoconfigured one", () => {
  const table = `fd000000000000000000000000000001 02 40 00 80 eth0
20010db8000000000000000000000001 02 40 00 00 eth0
20010db8000000000000000000000007 02 40 00 80 eth0`;
  expect(reachableIpv6Addresses(table, () => true)).toEqual(["2001:db8::7", "2001:db8::1", "fd00::1"]);
});
