/** Injects real faults into store members that run as separate processes: `bun run faults --help`. */
import { parseArgs } from "node:util";
import { Violation } from "../../../src/sim/violation.ts";
import { runFaults } from "./workload.ts";

const usage = `Usage: bun run faults [OPTIONS]

Runs store members as processes in separate network namespaces, and kills (SIGKILL), pauses (SIGSTOP) and partitions
them under load. Then checks that clients and watchers saw one consistent history, and that all members agree.
Requires root.

Options:
  --seed N     Seed of the fault schedule; real timing still varies (default: 1)
  --minutes M  Duration of load and faults, in runs of at most 30 seconds (default: 1)
  --members N  Number of members (default: 3)
  --witness    Add a witness, which votes but stores no data
  --trace      Print each event

Exit codes: 0 passed, 2 usage error, 127 crash, 128 liveness violation, 129 correctness violation`;

function options() {
  try {
    const { values } = parseArgs({
      options: {
        seed: { type: "string", default: "1" },
        minutes: { type: "string", default: "1" },
        members: { type: "string", default: "3" },
        witness: { type: "boolean", default: false },
        trace: { type: "boolean", default: false },
        help: { type: "boolean", short: "h", default: false },
      },
    });
    if (values.help) {
      console.log(usage);
      process.exit(0);
    }
    const number = (name: "seed" | "minutes" | "members") => {
      const value = Number(values[name]);
      if (!(value > 0)) throw new Error(`--${name} "${values[name]}" must be a number above 0`);
      return value;
    };
    const { witness, trace } = values;
    return { seed: number("seed"), minutes: number("minutes"), members: number("members"), witness, trace };
  } catch (error) {
    console.error(`error: ${error instanceof Error ? error.message : String(error)}\n\n${usage}`);
    process.exit(2);
  }
}

const { seed: firstSeed, minutes, members, witness, trace } = options();
const times = new Map<string, number[]>();
const counts = new Map<string, number>();
let operations = 0;
let acknowledged = 0;
const quantileOf = (sorted: readonly number[], quantile: number) =>
  (sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * quantile))] ?? Number.NaN).toFixed(0).padStart(6);
let remainingSeconds = minutes * 60;
for (let seed = firstSeed; remainingSeconds > 0; seed++) {
  const seconds = Math.min(30, remainingSeconds);
  remainingSeconds -= seconds;
  try {
    const note = trace ? (line: string) => console.log(line) : undefined;
    const result = await runFaults({ seed, seconds, members, witness, ...(note === undefined ? {} : { note }) });
    const { failoverMs, faults, ...rest } = result;
    console.log(`seed ${seed}: ${JSON.stringify({ ...rest, convergedMs: Math.round(rest.convergedMs) })}`);
    operations += result.operations;
    acknowledged += result.acknowledged;
    for (const [name, number] of Object.entries(faults)) counts.set(name, (counts.get(name) ?? 0) + number);
    for (const [name, samples] of failoverMs) times.set(name, [...(times.get(name) ?? []), ...samples]);
  } catch (error) {
    console.error(`seed ${seed}: ${error instanceof Violation ? error.kind : "crash"}:`, error);
    process.exit(error instanceof Violation ? (error.kind === "liveness" ? 128 : 129) : 127);
  }
}
console.log(
  `${operations} operations, ${acknowledged} acknowledged, no violation. Faults: ${[...counts].map(([name, number]) => `${name} ${number}`).join(", ")}`,
);
console.log("From a fault to the next acknowledged write, ms:        count median    p90    p99    max");
for (const [name, samples] of [...times].sort()) {
  const sorted = samples.sort((a, b) => a - b);
  console.log(
    `  ${name.padEnd(50)} ${String(sorted.length).padStart(8)} ${quantileOf(sorted, 0.5)} ${quantileOf(sorted, 0.9)} ${quantileOf(sorted, 0.99)} ${quantileOf(sorted, 1)}`,
  );
}
