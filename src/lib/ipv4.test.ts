import { expect, test } from "bun:test";
import { formatIpv4, ipv4Octets, ipv4ToNumber, parseIpv4 } from "./ipv4.ts";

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
