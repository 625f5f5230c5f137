import { expect, test } from "bun:test";
import { parseRelayFlags, type RelayFlag } from "./relay_flags.ts";

test("the flags name domains and ports to publish and to withdraw", () => {
  expect(parseRelayFlags([])).toBeUndefined();
  expect(parseRelayFlags([true, "A.test", "1883/tcp", "b.test-", "5000-"])).toEqual({
    addsHosts: true,
    add: { domains: ["a.test"], ports: [1883] },
    withdraw: { domains: ["b.test"], ports: [5000] },
    withdrawsAll: false,
  });
});

test.each<[RelayFlag[], string]>([
  [[""], "neither a domain nor a port"],
  [["./shop"], "put it before --relay"],
  [["70000"], "neither a domain nor a port"],
  [["203.0.113.9"], "neither a domain nor a port"],
  [["53/udp"], "only TCP"],
  [["*.a.test"], "only exact names"],
  [["a.test", "a.test-"], "both publishes and withdraws"],
  [[true, false], "contradict"],
])("the flags %j are refused", (flags, message) => {
  expect(() => parseRelayFlags(flags)).toThrow(message);
});
