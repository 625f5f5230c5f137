/** Measures replicated volumes and volume backups. The method is in bench/benchmarks.md. */
import { parseArgs } from "node:util";
import { apply, VolumeCluster } from "../../test/e2e/support/volume_cluster.ts";
import { type Measurement, print } from "../stats.ts";
import { benchBackup } from "./backup.ts";
import { benchMemory } from "./memory.ts";
import { benchPgbench } from "./pgbench.ts";
import type { Setup } from "./setup.ts";
import { benchTakeovers } from "./takeovers.ts";
import { benchVisitors } from "./visitors.ts";
import { benchWrites } from "./writes.ts";

const allParts = ["memory", "pgbench", "backup", "drain", "failover", "visitors", "writes"];
const usage = `Usage: bun run bench volumes [PART...] [OPTIONS]

PART is ${allParts.join(", ")} (default: all). Needs root, Docker, btrfs-progs and restic.

Options:
  --runs N          Runs of each measurement (default: 3)
  --seconds N       Duration of a pgbench run, and of a measurement of requests (default: 10)
  --rest-seconds N  Idle time before memory is measured (default: 75)
  --megabytes N     Size of the volume that is drained or converted; a quarter of it is backed up (default: 1000)
  --files N         Files in the smaller of the two backups (default: 2500)
  --json            Print JSON`;

function usageError(text: string): never {
  console.error(`error: ${text}\n\n${usage}`);
  process.exit(2);
}

function parse() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        runs: { type: "string", default: "3" },
        seconds: { type: "string", default: "10" },
        "rest-seconds": { type: "string", default: "75" },
        megabytes: { type: "string", default: "1000" },
        files: { type: "string", default: "2500" },
        json: { type: "boolean", default: false },
        help: { type: "boolean", short: "h", default: false },
      },
    });
  } catch (error) {
    usageError(error instanceof Error ? error.message : String(error));
  }
}

const { values, positionals } = parse();
if (values.help) {
  console.log(usage);
  process.exit(0);
}
for (const part of positionals) if (!allParts.includes(part)) usageError(`unknown part "${part}"`);
const parts = new Set(positionals.length > 0 ? positionals : allParts);
const count = (name: "runs" | "seconds" | "rest-seconds" | "megabytes" | "files") =>
  /^[1-9]\d*$/.test(values[name])
    ? Number(values[name])
    : usageError(`--${name} "${values[name]}" must be a whole number above 0`);
const sizes = {
  runs: count("runs"),
  seconds: count("seconds"),
  restSeconds: count("rest-seconds"),
  megabytes: count("megabytes"),
  files: count("files"),
};
const report = (title: string, results: readonly Measurement[]) => print(`volumes, ${title}`, results, values.json);

const cluster = await VolumeCluster.create("wh-bench");
try {
  const [one, two] = await Promise.all([cluster.addDatabaseHost("1"), cluster.addDatabaseHost("2")]);
  for (const host of [one, two]) await host.importImage("busybox:1.36");
  await cluster.startServer(one);
  await cluster.join(one, two);
  await apply(one, [{ apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } }]);
  const setup: Setup = { cluster, one, two, ...sizes, report };
  // Memory comes first, because its baseline is a cluster that has never had a replicated volume.
  if (parts.has("memory")) await benchMemory(setup);
  if (parts.has("pgbench")) await benchPgbench(setup);
  if (parts.has("backup")) await benchBackup(setup);
  if (parts.has("drain") || parts.has("failover")) await benchTakeovers(setup, parts);
  if (parts.has("visitors")) await benchVisitors(setup);
  if (parts.has("writes")) await benchWrites(setup);
} catch (error) {
  for (const host of cluster.hosts) console.error(`--- ${host.name}\n${host.nodeLog().slice(-4000)}`);
  throw error;
} finally {
  await cluster.destroy();
}
process.exit(0);
