/**
 * Runs a deterministic simulation under load and faults: `bun run simulate --help`. A failure prints its seed and the
 * command that replays it.
 */
import { parseArgs } from "node:util";
import { SimulationFailure, simulate } from "../src/sim/simulation.ts";
import { Violation } from "../src/sim/violation.ts";
import { runFleetWorkload } from "../src/sim/workloads/fleet/fleet_workload.ts";
import { runWorkload } from "../src/sim/workloads/node/workload.ts";
import { runOrdersWorkload } from "../src/sim/workloads/orders/workload.ts";
import { runStoreWorkload } from "../src/sim/workloads/store/store_workload.ts";

const usage = `Usage: bun run simulate (--seed N | --seeds A..B[,C...]) [--fleet | --orders | --store | --volumes | --deploys | --tenants] [OPTIONS]

Runs a node with a simulated clock, disk and container runtime. The seed determines the load and the faults.

Options:
  --minutes M    Virtual minutes of load and faults (default: 10; 2 with --fleet; 5 with --orders; 0.5 with --store)
  --trace        Print the complete trace, not only the last lines before a failure
  --fleet        Simulate three servers with workloads of every kind
  --orders       Simulate an app with --sync-writes, and check that it loses no confirmed write
  --store        Simulate only the store, with several members on simulated disks and links
  --volumes      Run a generated sequence of backups, restores, deletions, moves and faults
  --deploys      Run a generated sequence of edits and deploys of a Compose project
  --tenants      Let one namespace create arbitrary objects, and check that nothing changes for another

With --volumes, --deploys or --tenants:
  --shrink       Remove the operations that a failure does not need
  --brief        Print only the names of the violations

With --fleet:
  --workloads N  Number of workloads (default: 100)
  --small N      Start N workloads with a single pod, and make fewer user changes (default: 0)

With --store:
  --members N    Number of members (default: 3)
  --witness      Add a witness, which votes but stores no data
  --lease        Use lease-based reads
  --changes      Remove members and let them rejoin
  --compact      Compact continuously, and read at past revisions

Exit codes: 0 passed, 2 usage error, 127 crash, 128 liveness violation, 129 correctness violation`;

function usageError(text: string): never {
  console.error(`error: ${text}\n\n${usage}`);
  process.exit(2);
}

function number(name: string, text: string, min: number): number {
  const value = Number(text);
  if (text === "" || !Number.isFinite(value) || value < min)
    usageError(`--${name} "${text}" must be a number of at least ${min}`);
  return value;
}

let parsed: ReturnType<typeof parse>;
function parse() {
  return parseArgs({
    options: {
      seed: { type: "string" },
      seeds: { type: "string" },
      minutes: { type: "string" },
      fleet: { type: "boolean", default: false },
      orders: { type: "boolean", default: false },
      workloads: { type: "string", default: "100" },
      small: { type: "string", default: "0" },
      store: { type: "boolean", default: false },
      members: { type: "string", default: "3" },
      witness: { type: "boolean", default: false },
      lease: { type: "boolean", default: false },
      changes: { type: "boolean", default: false },
      compact: { type: "boolean", default: false },
      volumes: { type: "boolean", default: false },
      deploys: { type: "boolean", default: false },
      tenants: { type: "boolean", default: false },
      shrink: { type: "boolean", default: false },
      brief: { type: "boolean", default: false },
      trace: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  }).values;
}
try {
  parsed = parse();
} catch (error) {
  usageError(error instanceof Error ? error.message : String(error));
}
if (parsed.help) {
  console.log(usage);
  process.exit(0);
}
const minutes = number(
  "minutes",
  parsed.minutes ?? (parsed.store ? "0.5" : parsed.fleet ? "2" : parsed.orders ? "5" : "10"),
  0,
);
const workloads = number("workloads", parsed.workloads, 1);
const small = number("small", parsed.small, 0);
if (small >= workloads) usageError(`--small ${small} must be less than --workloads ${workloads}`);
const members = number("members", parsed.members, 1);

/** Parses a list of seeds and ranges, such as "1..100" or "3,8,20..25". */
function parseSeeds(text: string): number[] {
  return text.split(",").flatMap((part) => {
    const [, from, to = from] = /^(\d+)(?:\.\.(\d+))?$/.exec(part) ?? [];
    if (from === undefined || Number(to) < Number(from))
      usageError(`--seeds "${text}" must be a range such as 1..100, or a list such as 3,8,20..25`);
    return Array.from({ length: Number(to) - Number(from) + 1 }, (_, index) => Number(from) + index);
  });
}

if (parsed.seeds === undefined && parsed.seed === undefined) usageError("--seed or --seeds is required");
const seeds = parsed.seeds === undefined ? [number("seed", parsed.seed ?? "", 0)] : parseSeeds(parsed.seeds);

const [flag, secondFlag] = (["volumes", "deploys", "tenants"] as const)
  .filter((name) => parsed[name])
  .map((name) => `--${name}`);
if (flag !== undefined) {
  if (secondFlag !== undefined) usageError(`${flag} cannot be combined with ${secondFlag}`);
  if (parsed.fleet || parsed.orders || parsed.store || parsed.minutes !== undefined)
    usageError(`${flag} cannot be combined with --fleet, --orders, --store or --minutes`);
  const { simulateSequences } = await import("./simulate_sequences.ts");
  if (parsed.volumes) {
    const { generatePlan: drawPlan } = await import("../src/sim/workloads/volumes/plan.ts");
    const { simulatePlan } = await import("../src/sim/workloads/volumes/simulate_plan.ts");
    process.exit(await simulateSequences({ flag, drawPlan, simulatePlan }, seeds, parsed));
  }
  if (parsed.tenants) {
    const { generatePlan: drawPlan } = await import("../src/sim/workloads/tenants/plan.ts");
    const { simulatePlan } = await import("../src/sim/workloads/tenants/sequence.ts");
    process.exit(await simulateSequences({ flag, drawPlan, simulatePlan }, seeds, parsed));
  }
  const { generatePlan: drawPlan } = await import("../src/sim/workloads/deploys/plan.ts");
  const { simulatePlan } = await import("../src/sim/workloads/deploys/simulate_plan.ts");
  process.exit(await simulateSequences({ flag, drawPlan, simulatePlan }, seeds, parsed));
}
if (parsed.shrink || parsed.brief) usageError("--shrink and --brief need --volumes, --deploys or --tenants");

function verdictOf(error: unknown): { readonly verdict: string; readonly code: number } {
  const cause = error instanceof Error && error.cause instanceof Violation ? error.cause : error;
  if (!(cause instanceof Violation)) return { verdict: "crash", code: 127 };
  return { verdict: cause.kind, code: cause.kind === "liveness" ? 128 : 129 };
}

function failed(seed: number, error: unknown): number {
  const { verdict, code } = verdictOf(error);
  if (parsed.trace && error instanceof SimulationFailure) console.log(error.lines.join("\n"));
  console.error(
    error instanceof Error ? (verdict === "crash" ? (error.stack ?? error.message) : error.message) : error,
  );
  if (verdict === "crash" && error instanceof Error && error.cause instanceof Error) console.error(error.cause.stack);
  const more = parsed.store
    ? ` --store --members ${members}${parsed.witness ? " --witness" : ""}${parsed.lease ? " --lease" : ""}${parsed.changes ? " --changes" : ""}${parsed.compact ? " --compact" : ""}`
    : parsed.fleet
      ? ` --fleet --workloads ${workloads} --small ${small}`
      : parsed.orders
        ? " --orders"
        : "";
  console.error(`seed ${seed}: ${verdict}\nreplay: bun run simulate --seed ${seed} --minutes ${minutes}${more}`);
  return code;
}

/** The fields that the reports of all workloads share. */
type Report = { readonly convergedMs: number; readonly faults: Readonly<Record<string, number>> };

let code = 0;
let running = 0;
const failures: number[] = [];
process.on("unhandledRejection", (error) => process.exit(failed(running, error)));
for (running of seeds) {
  try {
    const { value, hash, lines } = await simulate<Report>(running, (sim) =>
      parsed.store
        ? runStoreWorkload(sim, {
            members,
            witness: parsed.witness,
            reads: parsed.lease ? "lease" : "quorum",
            removesMembers: parsed.changes,
            compacts: parsed.compact,
            seconds: minutes * 60,
          })
        : parsed.fleet
          ? runFleetWorkload(sim, { workloads, small, minutes })
          : (parsed.orders ? runOrdersWorkload : runWorkload)(sim, { minutes }),
    );
    if (parsed.trace) console.log(lines.join("\n"));
    const { faults, ...counts } = value;
    const fields = Object.entries({ ...counts, convergedMs: Math.round(counts.convergedMs) }).map(
      ([key, count]) => `${key}=${count}`,
    );
    console.log(`seed ${running}: ok trace=${hash.slice(0, 16)} ${fields.join(" ")}`);
    if (seeds.length === 1)
      console.log(
        `faults: ${Object.entries(faults)
          .map(([name, count]) => `${name} ${count}`)
          .join(", ")}`,
      );
  } catch (error) {
    failures.push(running);
    code = Math.max(code, failed(running, error));
  }
}
if (seeds.length > 1)
  console.log(
    `${seeds.length - failures.length} seeds passed, ${failures.length} failed${failures.length ? `: ${failures.join(", ")}` : ""}`,
  );
process.exit(code);
