/** Measures the embedded store in process, on the real disk: puts, gets, ranges, memory and bytes written. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { realDisk } from "../../src/env/real/fs/disk.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { openEmbeddedStore } from "../../src/store/embedded_store.ts";
import { silentLog } from "../../src/store/log.test_support.ts";
import { Histogram } from "../histogram.ts";
import { deviceCounter } from "./device.ts";
import { keyOf } from "./load.ts";

const keyCount = 10_000;

export async function benchInProcess(seconds: number): Promise<void> {
  const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), "wherry-bench-"));
  const open = () =>
    openEmbeddedStore({
      disk: realDisk,
      clock: realClock,
      random: realRandom,
      log: silentLog,
      directory: join(directory, "data"),
    });
  const store = await open();
  const value = realRandom.bytes(512);
  const put = (at: number) =>
    store.txn({ compare: [], success: [{ type: "put", key: keyOf(at), value }], failure: [] });
  const written = deviceCounter(directory);

  const run = async (name: string, clients: number, operation: (at: number) => Promise<unknown>) => {
    const times = new Histogram();
    let next = 0;
    const cpu = process.cpuUsage();
    const bytes = written();
    const from = performance.now();
    const client = async () => {
      while (performance.now() - from < seconds * 1000) {
        const start = performance.now();
        await operation(next++);
        times.add(performance.now() - start);
      }
    };
    await Promise.all(Array.from({ length: clients }, client));
    const tookMs = performance.now() - from;
    const { user, system } = process.cpuUsage(cpu);
    const measurements = [
      `${Math.round((next / tookMs) * 1000)}/s`,
      `p50=${times.quantile(0.5).toFixed(2)}ms`,
      `p99=${times.quantile(0.99).toFixed(2)}ms`,
      `cpu=${((user + system) / next).toFixed(1)}us/op`,
      `written=${((written() - bytes) / next).toFixed(0)}B/op`,
    ];
    console.log(`${name} clients=${clients}: ${measurements.join(" ")}`);
  };

  Bun.gc(true);
  const before = process.memoryUsage();
  for (let at = 0; at < keyCount; at += 100)
    await Promise.all(Array.from({ length: 100 }, (_, more) => put(at + more)));
  Bun.gc(true);
  const after = process.memoryUsage();
  const megabytes = (bytes: number) => (bytes / 1e6).toFixed(1);
  console.log(
    `${keyCount} keys of 512 B: heap ${megabytes(after.heapUsed - before.heapUsed)} MB, rss ${megabytes(after.rss - before.rss)} MB more`,
  );
  for (const clients of [1, 16, 128, 1000]) await run("put", clients, (at) => put(at % keyCount));
  await run("get", 16, (at) => store.range({ key: keyOf(at % keyCount) }));
  await run("range of 100", 16, (at) =>
    store.range({ key: keyOf((at * 100) % 9_900), end: keyOf(((at * 100) % 9_900) + 100) }),
  );
  console.log(JSON.stringify(store.status(), (_, field) => (typeof field === "bigint" ? String(field) : field)));
  await store.close();
  const reopen = performance.now();
  const again = await open();
  console.log(`reopened in ${(performance.now() - reopen).toFixed(0)} ms`);
  await again.close();
  rmSync(directory, { recursive: true });
}
