/** Compares the resource use of idle members with etcd's: `bun run bench store --idle [--minutes M] [--json]`. */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bytesWritten, cpuSeconds, type Measurement, print } from "../stats.ts";
import { type BenchCluster, createCredentials, startEtcd, startWherry } from "./cluster.ts";
import { grpcTarget } from "./grpc_target.ts";
import { fillKeys } from "./load.ts";
import { memoryOf } from "./member_memory.ts";

/** The wait between writing the keys and starting the measurement. */
const settleMs = 15_000;
const keys = 1000;

export async function benchIdle(counts: readonly number[], minutes: number, json: boolean): Promise<void> {
  const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), "wherry-idle-"));
  const credentials = await createCredentials(directory);
  const clusters: BenchCluster[] = [];
  try {
    for (const count of counts)
      for (const start of [startWherry, startEtcd]) {
        const cluster = await start(count, mkdtempSync(join(directory, `${count}-`)), credentials);
        clusters.push(cluster);
        const target = await grpcTarget(cluster, 1);
        await fillKeys(target, keys);
        target.close();
      }
    await Bun.sleep(settleMs);
    const measurements = await Promise.all(clusters.map((cluster) => watchIdle(cluster, minutes)));
    print(`store idle, ${keys} keys, ${minutes} min`, measurements.flat(), json);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.end()));
    rmSync(directory, { recursive: true, force: true });
  }
}

async function watchIdle({ name, pids }: BenchCluster, minutes: number): Promise<Measurement[]> {
  const sum = (of: (pid: number) => number) => pids.reduce((total, pid) => total + of(pid), 0);
  const seconds = minutes * 60;
  const [cpuBefore, writtenBefore] = [sum(cpuSeconds), sum(bytesWritten)];
  const [syncs] = await Promise.all([countSyncs(pids, seconds), Bun.sleep(seconds * 1000)]);
  const perDay = (86_400 / seconds) * (sum(bytesWritten) - writtenBefore);
  const cpu = (sum(cpuSeconds) - cpuBefore) / seconds / pids.length;
  const { resident, anonymous } = memoryOf(pids);
  const label = (what: string) => `${name}, ${pids.length === 1 ? "alone" : `${pids.length} members`}: ${what}`;
  return [
    {
      name: label("CPU per member"),
      value: cpu * 100,
      unit: "% of a core",
      ...(name === "wherry" ? { against: "aim 1" } : {}),
    },
    {
      name: label("written per day and member, at most"),
      value: perDay / pids.length / 1e6,
      unit: "MB",
      ...(name === "wherry" ? { against: "aim 20" } : {}),
    },
    { name: label("fdatasyncs per minute and member"), value: syncs / minutes / pids.length, unit: "" },
    { name: label("memory per member (RSS)"), value: resident / 1e6, unit: "MB" },
    { name: label("of which anonymous"), value: anonymous / 1e6, unit: "MB" },
  ];
}

/**
 * Counts sync calls with kernel tracepoints, which do not slow the processes down. Returns NaN if perf is missing or
 * not permitted.
 */
function countSyncs(pids: readonly number[], seconds: number): Promise<number> {
  const events = ["fdatasync", "fsync", "sync_file_range"].map((call) => `syscalls:sys_enter_${call}`);
  const args = ["stat", "-x", ",", "-e", events.join(","), "-p", pids.join(","), "sleep", String(seconds)];
  return new Promise((resolve) => {
    const perf = spawn("perf", args, { stdio: ["ignore", "ignore", "pipe"] });
    let text = "";
    perf.stderr.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
    perf.on("error", () => resolve(Number.NaN));
    perf.on("exit", () => {
      const counts = text
        .trim()
        .split("\n")
        .map((line) => Number(line.split(",")[0]));
      resolve(counts.reduce((total, count) => total + count, 0));
    });
  });
}
