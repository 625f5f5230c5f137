import { describe, expect, test } from "bun:test";
import { isIP } from "node:net";
import * as fc from "fast-check";
import {
  cidrWarnings,
  formatIp,
  isStrictSubnet,
  parseCidr,
  parseIp,
  strictCidrProblems,
  strictIpProblems,
} from "./ip.ts";

const canonical = (text: string) => {
  const ip = parseIp(text);
  return ip && formatIp(ip);
};

describe("addresses", () => {
  test("are formatted as RFC 5952 requires", () => {
    const cases: [string, string][] = [
      ["10.0.0.1", "10.0.0.1"],
      ["2001:DB8:0:0:0:0:0:1", "2001:db8::1"],
      ["2001:db8:0:0:1:0:0:1", "2001:db8::1:0:0:1"],
      ["2001:db8:0:1:1:1:1:1", "2001:db8:0:1:1:1:1:1"],
      ["0:0:0:0:0:0:0:0", "::"],
      ["::1", "::1"],
      ["fe80::", "fe80::"],
      ["1:0:0:2:0:0:0:3", "1:0:0:2::3"],
      ["64:ff9b::192.0.2.33", "64:ff9b::c000:221"],
    ];
    for (const [text, expected] of cases) expect(canonical(text)).toBe(expected);
  });

  test("are formatted as the runtime's URL parser formats them", () => {
    const group = fc.constantFrom("0", "0", "0", "1", "ab", "0db8", "FFFF");
    fc.assert(
      fc.property(fc.array(group, { minLength: 8, maxLength: 8 }), (groups) => {
        const text = groups.join(":");
        expect(isIP(text)).toBe(6);
        expect(`[${canonical(text)}]`).toBe(new URL(`http://[${text}]`).hostname);
      }),
    );
  });

  test("must be canonical under strict validation", () => {
    expect(strictIpProblems("10.0.0.1")).toEqual([]);
    expect(strictIpProblems("2001:DB8::1")).toEqual(['must be in canonical form ("2001:db8::1")']);
    expect(strictIpProblems("::ffff:10.0.0.1")).toEqual(["must not be an IPv4-mapped IPv6 address"]);
    expect(strictIpProblems("web")).toEqual(["must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"]);
    expect(strictCidrProblems("10.0.0.0/24")).toEqual([]);
    expect(strictCidrProblems("10.0.0.1/24")).toEqual(["must not have bits set beyond the prefix length"]);
    expect(strictCidrProblems("2001:db8:0::/64")).toEqual(['must be in canonical form ("2001:db8::/64")']);
  });
});

describe("networks", () => {
  test("isStrictSubnet is true only if the first network is inside the second and smaller", () => {
    const isSubnetOf = (inner: string, outer: string) => {
      const a = parseCidr(inner);
      const b = parseCidr(outer);
      return a !== undefined && b !== undefined && isStrictSubnet(a, b);
    };
    expect(isSubnetOf("10.0.1.0/24", "10.0.0.0/16")).toBe(true);
    expect(isSubnetOf("10.0.0.0/16", "10.0.0.0/16")).toBe(false);
    expect(isSubnetOf("10.1.0.0/24", "10.0.0.0/16")).toBe(false);
    expect(isSubnetOf("2001:db8:1::/48", "2001:db8::/32")).toBe(true);
    expect(isSubnetOf("10.0.0.0/24", "::/0")).toBe(false);
  });

  test("get a warning if they are valid but not canonical", () => {
    expect(cidrWarnings("10.0.0.0/24", "x")).toEqual([]);
    expect(cidrWarnings("10.0.0.1/24", "x")).toEqual([
      'x: CIDR value "10.0.0.1/24" is ambiguous in this context (should be "10.0.0.0/24" or "10.0.0.1/32"?)',
    ]);
    expect(cidrWarnings("2001:DB8::/32", "x")).toEqual([
      'x: IPv6 CIDR value "2001:DB8::/32" should be in RFC 5952 canonical format ("2001:db8::/32")',
    ]);
  });
});
