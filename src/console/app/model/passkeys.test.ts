import { expect, test } from "bun:test";
import { allowsPasskeys, deviceLabel } from "./passkeys.ts";

test("passkeys need a name, not an address", () => {
  const hosts = ["console.example.com", "1.example", "localhost", "192.0.2.11", "[2001:db8::1]"];
  expect(hosts.map(allowsPasskeys)).toEqual([true, true, true, false, false]);
});

test.each([
  ["(iPhone; CPU iPhone OS 18_0 like Mac OS X) AppleWebKit/605.1.15 Version/18.0 Safari/604.1", "Safari on iPhone"],
  ["(Linux; Android 10; K) AppleWebKit/537.36 Chrome/130.0.0.0 Mobile Safari/537.36", "Chrome on Android"],
  ["(Windows NT 10.0; Win64; x64) Chrome/130.0.0.0 Safari/537.36 Edg/130.0.0.0", "Edge on Windows"],
  ["", "A browser"],
])("the user agent %j is labelled %s", (userAgent, label) => {
  expect(deviceLabel(userAgent)).toBe(label);
});
