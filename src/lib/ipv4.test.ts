import { expect, test } from "bun:test";
import { formatIpv4, ipv4Octets, ipv4ToNumber, isPrivateIpv4, isRoutableIpv4, parseIpv4 } from "./ipv4.ts";

test("addresses convert to unsigned numbers and back", () => {
  for (const [text, value] of [
    ["0.0.0.0", 0],
    ["10.42.0.7", 0x0a2a0007],
    ["192.168.1.254", 0xc0a801fe],
    ["255.255.255.255", 0xffffffff],
  ] as const) {
    expect([parseIpv4(text), ipv4ToNumber(text), formatIpv4(value)]).toEqual([value, value, text]);
  }
  expect(ipv4Octets("192.168.1.254")).toEqual([192, 168, 1, 254]);
});

test("a signed 32-bit number is formatted like its unsigned equivalent", () => {
  expect(formatIpv4(0xc0a801fe | 0)).toBe("192.168.1.254");
});

test("malformed addresses are rejected", () => {
  const malformed = ["", "1.2.3", "1.2.3.4.5", "1.2.3.", "1.2.3.256", "1.2.3.-1", "1.2.3.4/8", " 1.2.3.4", "0x1.2.3.4"];
  for (const text of [...malformed, "1.2.3.0004", "::1"]) {
    expect(parseIpv4(text)).toBeUndefined();
    expect(parseIpv4(text, { allowLeadingZeros: true })).toBeUndefined();
  }
});

test("rejects leading zeros by default, and reads them as decimal with allowLeadingZeros", () => {
  expect(parseIpv4("010.0.0.1")).toBeUndefined();
  expect(parseIpv4("010.0.0.1", { allowLeadingZeros: true })).toBe(0x0a000001);
});

test("only addresses that the internet routes are routable", () => {
  const routable = ["11.0.0.1", "100.128.0.1", "172.32.0.1", "192.0.3.1", "198.20.0.1", "223.255.255.254"];
  const documentation = ["192.0.2.1", "198.51.100.1", "203.0.113.255"];
  const others = ["10.0.0.1", "100.64.0.1", "127.0.0.1", "169.254.77.7", "192.0.0.2", "198.19.0.1", "240.0.0.1"];
  expect([...routable, ...documentation, ...others, "", "2001:db8::1"].filter(isRoutableIpv4)).toEqual(routable);
  expect(documentation.filter(isPrivateIpv4)).toEqual([]);
});
