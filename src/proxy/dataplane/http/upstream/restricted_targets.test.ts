import { expect, test } from "bun:test";
import { RestrictedTargets } from "./restricted_targets.ts";

test("a restricted node port matches on both the Node addresses and this host's local addresses", () => {
  const targets = new RestrictedTargets(() => ["172.17.0.1"]);
  expect(targets.has("192.0.2.1", 30080)).toBe(false);
  // A restricted target is an address and port that the proxy must not connect to, because the connection would bypass
  // a NetworkPolicy. Each entry of `addressed` restricts a port on one address. Each entry of `nodePorts` restricts a
  // port on every node address.
  targets.configure({ addressed: ["192.0.2.9:81"], nodePorts: [30080], nodeAddresses: ["192.0.2.1"] });
  for (const address of ["192.0.2.1", "::ffff:192.0.2.1", "172.17.0.1"]) expect(targets.has(address, 30080)).toBe(true);
  expect(targets.has("192.0.2.9", 81)).toBe(true);
  expect([targets.has("192.0.2.1", 81), targets.has("198.51.100.1", 30080)]).toEqual([false, false]);
});
