import { expect, test } from "bun:test";
import { RestrictedTargets } from "./restricted_targets.ts";

test("a restricted node port matches on both the Node addresses and this host's local addresses", () => {
  const targets = new RestrictedTargets(() => ["172.17.0.1"]);
  expect(targets.has("192.0.2.1", 30080)).toBe(false);
  // The proxy must not connect to a restricted target, because that would bypass a NetworkPolicy. The `addressed` list
  // holds the targets that are restricted on one address only, whereas `nodePorts` are restricted on every node
  // address.
  targets.configure({ addressed: ["192.0.2.9:81"], nodePorts: [30080], nodeAddresses: ["192.0.2.1"] });
  for (const address of ["192.0.2.1", "::ffff:192.0.2.1", "172.17.0.1"]) expect(targets.has(address, 30080)).toBe(true);
  expect(targets.has("192.0.2.9", 81)).toBe(true);
  expect([targets.has("192.0.2.1", 81), targets.has("198.51.100.1", 30080)]).toEqual([false, false]);
});
