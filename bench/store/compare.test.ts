import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { compareWithEtcd, type Entry } from "./compare.ts";
import { operationNames } from "./load.ts";

setDefaultTimeout(120_000);

describe("the comparison with etcd", () => {
  test.skipIf(Bun.which("etcd") === null)(
    "reports plausible results for both stores under every load (needs etcd)",
    async () => {
      const reported: Entry[] = [];
      const { rows, memory, inProcess } = await compareWithEtcd(
        {
          members: [1],
          clients: [16],
          operations: operationNames,
          rounds: 1,
          seconds: 0.2,
          keys: 1000,
          warmUpSeconds: 0.05,
          settleSeconds: 0,
          processes: 2,
          through: "leader",
          inProcess: true,
        },
        (entry) => reported.push(entry),
      );
      expect(rows.map(({ operation }) => operation)).toEqual([...operationNames]);
      expect(reported.length).toBe(rows.length + memory.length + inProcess.length);
      for (const measured of [
        ...rows.flatMap(({ wherry, etcd }) => [wherry, etcd]),
        ...inProcess.map((row) => row.inProcess),
      ]) {
        // A result that is 100 times slower or faster than any observed one would be a bug in the benchmark.
        expect(measured.perSecond).toBeGreaterThan(10);
        expect(measured.perSecond).toBeLessThan(10_000_000);
        expect(measured.p50Ms).toBeGreaterThan(0);
        expect(measured.p99Ms).toBeGreaterThanOrEqual(measured.p50Ms);
        // In a closed loop, latency times throughput is about the number of clients (Little's law).
        expect(measured.p50Ms * measured.perSecond).toBeLessThan(16 * 1000 * 2);
      }
      for (const { wherry, etcd } of memory)
        for (const { resident, anonymous } of [wherry, etcd]) {
          expect(anonymous).toBeGreaterThan(1e6);
          expect(resident).toBeGreaterThan(anonymous);
          expect(resident).toBeLessThan(2e9);
        }
    },
  );
});
