import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { freePort } from "./real.test_support.ts";

test("freePort returns no port twice, and none that the kernel gives to connections", async () => {
  const ports = await Promise.all(Array.from({ length: 200 }, freePort));
  expect(new Set(ports).size).toBe(ports.length);
  const [first = 0, last = 0] = readFileSync("/proc/sys/net/ipv4/ip_local_port_range", "utf8").split(/\s+/).map(Number);
  // A host can widen the range, and then no port is safe.
  if (first >= 32_768) expect(ports.filter((port) => port >= first && port <= last)).toEqual([]);
});
