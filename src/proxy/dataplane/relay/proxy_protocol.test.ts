import { expect, test } from "bun:test";
import { proxyProtocolHeader } from "./proxy_protocol.ts";

test("PROXY protocol v1 and v2 headers contain the client and destination addresses", () => {
  const client = { address: "192.0.2.7", port: 50_000 };
  const server = { address: "10.43.0.9", port: 443 };
  expect(Buffer.from(proxyProtocolHeader(1, client, server)).toString()).toBe(
    "PROXY TCP4 192.0.2.7 10.43.0.9 50000 443\r\n",
  );
  expect(Buffer.from(proxyProtocolHeader(2, client, server)).toString("hex")).toBe(
    "0d0a0d0a000d0a515549540a2111000cc00002070a2b0009c35001bb",
  );
});

test("the header has the addresses of an IPv6 client", () => {
  const ends = [
    { address: "2001:db8::7", port: 258 },
    { address: "::1", port: 80 },
  ] as const;
  expect(Buffer.from(proxyProtocolHeader(1, ...ends)).toString()).toBe("PROXY TCP6 2001:db8::7 ::1 258 80\r\n");
  expect(Buffer.from(proxyProtocolHeader(2, ...ends)).toString("hex", 12)).toBe(
    `2121002420010db8${"7".padStart(24, "0")}${"1".padStart(32, "0")}01020050`,
  );
});
