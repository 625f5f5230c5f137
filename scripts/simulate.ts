/**
 * One deterministic run of a whole node under load and faults: `bun run simulate --seed N [--minutes M]`; `--seeds A..B` runs a
 * range. Exit 0, or 127 (crash), 128 (liveness), 129 (correctness), with the seed and how to replay it.
 */
import { parseArgs } from "node:util";
import { SimulationFailure, simulate } from "../src/sim/simulation.ts";
import { Violation } from "../src/sim/violation.ts";
import { runFleetWorkload } from "../src/sim/workloads/fleet/fleet_workload.ts";
import { runWorkload } from "../src/sim/workloads/node/workload.ts";
import { runStoreWorkload } from "../src/sim/workloads/store/store_workload.ts";

const usage = `Usage: bun run simulate --seed N [--minutes M] [--fleet [--workloads N] [--small N] | --store [--members N] [--witness|--register] [--lease] [--changes] [--compact]] [--trace]
       bun run simulate --seeds A..B [--minutes M] [--fleet ... | --store ...]

Runs a whole node with simulated time, disk and engine under load and faults that follow from the seed.
  --minutes M  virtual minutes of load and faults (10; with --fleet 2, with --store 0.5)
  --fleet      three whole servers with workloads of all kinds
  --workloads N  how many (100)
  --small N    so many of them begin with a single pod, and users change less (0)
  --store      several members of the store alone, on simulated disks and links
  --members N  how many (3)
  --witness    and one that votes and holds no data
  --register   the same without a process, on a register
  --lease      reads by lease
  --changes    members are removed, and join again
  --compact    history is compacted all the time, and read at revisions of the past
  --trace      print the whole trace, not only a failure's end
Exit: 0, 127 (crash), 128 (liveness), 129 (correctness), 2 (wrong usage)`;

function wrong(text: string): never {
  console.error(`error: ${text}\n\n${usage}`);
  process.exit(2);
}

function number(name: string, text: string, least: number): number {
  const value = Number(text);
  if (text === "" || !Number.isFinite(value) || value < least)
    wrong(`--${name} "${text}" must be a number from ${least} on`);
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
      workloads: { type: "string", default: "100" },
      small: { type: "string", default: "0" },
      store: { type: "boolean", default: false },
      members: { type: "string", default: "3" },
      witness: { type: "boolean", default: false },
      register: { type: "boolean", default: false },
      lease: { type: "boolean", default: false },
      changes: { type: "boolean", default: false },
      compact: { type: "boolean", default: false },
      trace: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  }).values;
}
try {
  parsed = parse();
} catch (error) {
  wrong(error instanceof Error ? error.message : String(error));
}
if (parsed.help) {
  console.log(usage);
  process.exit(0);
}
const minutes = number("minutes", parsed.minutes ?? (parsed.store ? "0.5" : parsed.fleet ? "2" : "10"), 0);
const workloads = number("workloads", parsed.workloads, 1);
const small = number("small", parsed.small, 0);
if (small >= workloads) wrong(`--small ${small} must be less than --workloads ${workloads}`);
const members = number("members", parsed.members, 1);
let first: number;
let last: number;
if (parsed.seeds !== undefined) {
  const [from, to] = /^(\d+)\.\.(\d+)$/.exec(parsed.seeds)?.slice(1).map(Number) ?? [];
  if (from === undefined || to === undefined || to < from)
    wrong(`--seeds "${parsed.seeds}" must be a range such as 1..100`);
  first = from;
  last = to;
} else {
  if (parsed.seed === undefined) wrong("name a --seed or --seeds");
  first = last = number("seed", parsed.seed, 0);
}

function verdictOf(error: unknown): { readonly word: string; readonly code: number } {
  const cause = error instanceof Error && error.cause instanceof Violation ? error.cause : error;
  if (!(cause instanceof Violation)) return { word: "crash", code: 127 };
  return { word: cause.kind, code: cause.kind === "liveness" ? 128 : 129 };
}

function failed(seed: number, error: unknown): number {
  const { word, code } = verdictOf(error);
  if (parsed.trace && error instanceof SimulationFailure) console.log(error.lines.join("\n"));
  console.error(error instanceof Error ? (word === "crash" ? (error.stack ?? error.message) : error.message) : error);
  if (word === "crash" && error instanceof Error && error.cause instanceof Error) console.error(error.cause.stack);
  const more = parsed.store
    ? ` --store --members ${members}${parsed.witness ? " --witness" : ""}${parsed.register ? " --register" : ""}${parsed.lease ? " --lease" : ""}${parsed.changes ? " --changes" : ""}${parsed.compact ? " --compact" : ""}`
    : parsed.fleet
      ? ` --fleet --workloads ${workloads} --small ${small}`
      : "";
  console.error(`seed ${seed}: ${word}\nreplay: bun run simulate --seed ${seed} --minutes ${minutes}${more}`);
  return code;
}

/** What all workloads count. */
type Report = { readonly convergedMs: number; readonly faults: Readonly<Record<string, number>> };

let code = 0;
let running = first;
const failures: number[] = [];
process.on("unhandledRejection", (error) => process.exit(failed(running, error)));
for (running = first; running <= last; running++) {
  try {
    const { value, hash, lines } = await simulate<Report>(running, (sim) =>
      parsed.store
        ? runStoreWorkload(sim, {
            members,
            witness: parsed.register ? "register" : parsed.witness,
            reads: parsed.lease ? "lease" : "quorum",
            changes: parsed.changes,
            compacts: parsed.compact,
            seconds: minutes * 60,
          })
        : parsed.fleet
          ? runFleetWorkload(sim, { workloads, small, minutes })
          : runWorkload(sim, { minutes }),
    );
    if (parsed.trace) console.log(lines.join("\n"));
    const { faults, ...counts } = value;
    const words = Object.entries({ ...counts, convergedMs: Math.round(counts.convergedMs) }).map(
      ([key, count]) => `${key}=${count}`,
    );
    console.log(`seed ${running}: ok trace=${hash.slice(0, 16)} ${words.join(" ")}`);
    if (first === last)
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
if (first !== last)
  console.log(
    `${last - first + 1 - failures.length} seeds passed, ${failures.length} failed${failures.length ? `: ${failures.join(", ")}` : ""}`,
  );
process.exit(code);
