import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { proxyProtocolHeader } from "../../proxy/dataplane/relay/proxy_protocol.ts";
import { parseProxyHeader } from "./proxy_header.ts";

const parse = (text: string) => parseProxyHeader(Buffer.from(text, "latin1"));
const v2Header = (hex: string) => `\r\n\r\n\0\r\nQUIT\n${Buffer.from(hex, "hex").toString("latin1")}`;

test.each([
  ["PROXY TCP6 2001:DB8:0::1 ::1 1 443\r\n", "2001:db8::1"],
  ["PROXY UNKNOWN\r\n", undefined],
  [v2Header("20000000"), undefined],
  [v2Header(`2121002820010db8${"00".repeat(11)}01${"00".repeat(16)}000101bb04000100`), "2001:db8::1"],
])("parses the header %j with the client address %s", (text, address) => {
  expect(parse(`${text}GET`)).toEqual({ length: text.length, address });
});

test.each([
  "GET / HTTP/1.1\r\n",
  "PROXY TCP4 ::1 ::1 1 1\r\n",
  "PROXY TCP4 192.0.2.1 192.0.2.2 1 65536\r\n",
  "PROXY TCP4 192.0.2.1\r\n",
  `PROXY ${"x".repeat(120)}`,
  v2Header("3111000c"),
  v2Header("2111ffff"),
  v2Header("21110004c0000201"),
])("the header %j is invalid", (text) => {
  expect(parse(text)).toBe("invalid");
});

test("handles truncated and corrupted headers safely", () => {
  const endpoint = fc.record({ address: fc.ipV4(), port: fc.nat(65_535) });
  const property = fc.property(
    fc.constantFrom(1, 2),
    endpoint,
    endpoint,
    fc.nat(),
    fc.nat(255),
    (version, client, server, offset, byte) => {
      const header = Buffer.from(proxyProtocolHeader(version, client, server));
      expect(parseProxyHeader(header)).toEqual({ length: header.length, address: client.address });
      expect(parseProxyHeader(header.subarray(0, offset % header.length))).toBe("incomplete");
      header[offset % header.length] = byte;
      const damaged = parseProxyHeader(header);
      if (typeof damaged !== "string") expect(damaged.length).toBeLessThanOrEqual(header.length);
    },
  );
  fc.assert(property, { seed: 1, numRuns: 500 });
});
