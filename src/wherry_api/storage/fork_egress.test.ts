import { expect, test } from "bun:test";
import { egressDestinations, egressProblem, parseEgress } from "./fork_egress.ts";

test.each([
  ["192.0.2.7", { type: "address", host: "192.0.2.7" }],
  ["192.0.2.7/32:25", { type: "address", host: "192.0.2.7", port: 25 }],
  ["192.0.2.0/24", { type: "network", host: "192.0.2.0/24" }],
  ["0.0.0.0/0:443", { type: "network", host: "0.0.0.0/0", port: 443 }],
  ["API.Example.com.:65535", { type: "hostname", host: "api.example.com", port: 65_535 }],
  ["nas", { type: "hostname", host: "nas" }],
] as const)("%s is a destination", (text, expected) => {
  expect(parseEgress(text)).toEqual(expected);
});

test.each([
  ["", "use an IPv4 address"],
  [":443", "use an IPv4 address"],
  ["443", "use an IPv4 address"],
  ["https://example.com", "use an IPv4 address"],
  ["192.0.2.256", "use an IPv4 address"],
  ["192.0.2.0/33", "use an IPv4 address"],
  ["example.com accept", "use an IPv4 address"],
  ["example.com:0", "between 1 and 65535"],
  ["example.com:65536", "between 1 and 65535"],
  ["*.example.com", "wildcards"],
  ["2001:db8::/32", "no IPv6"],
  ["[2001:db8::1]:443", "no IPv6"],
])("%j is invalid, and allows nothing", (text, message) => {
  expect(egressProblem(["example.com", text])).toContain(message);
  expect(egressDestinations([text])).toEqual([]);
});
