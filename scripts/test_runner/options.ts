/** The command line of `./scripts/test.sh`. */

export const usage = `Usage: ./scripts/test.sh [PART...] [--since=REF] [--serial] [--strict] [--resume] [--save-times]
       ./scripts/test.sh all [--list] [--only=NAME[,NAME...]] [--resume]

Without a PART, runs quick and journeys, in about ten minutes on two cores. The journeys need root, and install Docker
and other Debian packages if they are missing. Without root, they are left out. The tests get their own network and
Docker, so they can run beside the demo. CI runs this, and then "rest".

Parts:
  changed   Run check, and the unit tests that need neither root nor Docker and that your changes can affect
  quick     Run check, and the short unit and simulator tests that need neither root nor Docker
  journeys  Build the executable, and run the walkthrough, a deploy with a restore, and three servers that lose a leader
  rest      Run the tests of unit, sim and e2e that a run without a PART does not run completely
  check     Check types, formatting, lint and import rules
  unit      Run the unit and contract tests, including those that need root or Docker
  sim       Run the simulator tests, and the first seeds of each generated workload
  e2e       Build the executable and run the end-to-end tests
  slow      Run the files whose slow tests unit, sim and e2e leave out
  release   Build the executable and run the end-to-end tests of installation and of whole user journeys
  long      Run the other seeds; or only long-fleet, long-volumes or long-deploys

Options:
  --since=REF   Run only the test files that the changes since a commit or branch can affect, including uncommitted
                changes (default for "changed": HEAD)
  --serial      Run one unit or end-to-end test process at a time
  --strict      Retry nothing, and fail on a skip that scripts/test_runner/allowed_skips.ts does not list
  --resume      Continue the last run of the same parts: leave out the steps that have passed on the same source
  --save-times  Store each file's time in scripts/test_runner/times.json, by which later runs order the files

Unit, property and fault-injection tests are never retried. At most two end-to-end files are retried in a run.
The last line is "N passed, N failed, N skipped". The slowest steps, skips, files that ran no test, retries and
failures are listed above it.

"all" runs everything that judges a release, which takes hours. It needs root and Debian, retries nothing, and fails on
an unlisted skip. It writes a table to dist/release-check.md, and a log for each of its parts to dist/release-check/.
  --list       Print the names of its parts
  --only=NAME  Run only these parts
  --resume     Leave out the parts, scenarios and seeds that have passed on the same source`;

/** A failure that the message explains completely, so that no stack is printed. */
export class UsageError extends Error {}

const defaultParts = ["quick", "journeys"] as const;
const restParts = ["rest", "unit", "sim", "e2e"] as const;
export const longParts = ["long-fleet", "long-volumes", "long-deploys"] as const;
const allParts = [...defaultParts, ...restParts, ...longParts, "check", "changed", "slow", "release"] as const;
export type Part = (typeof allParts)[number];

export interface Options {
  readonly parts: ReadonlySet<Part>;
  /** True if no part was named. The run then leaves out what this host cannot run. */
  readonly isDefault: boolean;
  readonly since: string | undefined;
  readonly isSerial: boolean;
  readonly isStrict: boolean;
  readonly isResume: boolean;
  readonly savesTimes: boolean;
}

function partsNamed(name: string): readonly Part[] {
  if (name === "long") return longParts;
  if (name === "rest") return restParts;
  const part = allParts.find((one) => one === name);
  if (part === undefined) throw new UsageError(`unknown ${name.startsWith("-") ? "option" : "part"} "${name}"`);
  return [part];
}

export function parseOptions(args: readonly string[]): Options {
  const named = args.filter((arg) => !/^--(serial$|strict$|resume$|save-times$|since=)/.test(arg)).flatMap(partsNamed);
  const parts = new Set<Part>(named.length === 0 ? defaultParts : named);
  const since = args.find((arg) => arg.startsWith("--since="))?.slice("--since=".length);
  return {
    parts,
    isDefault: named.length === 0,
    since: since ?? (parts.has("changed") ? "HEAD" : undefined),
    isSerial: args.includes("--serial"),
    isStrict: args.includes("--strict"),
    isResume: args.includes("--resume"),
    savesTimes: args.includes("--save-times"),
  };
}

/** CI judges a commit by one complete run. */
export function rejectResumeInCi(args: readonly string[], env: NodeJS.ProcessEnv): void {
  if (args.includes("--resume") && !["", "0", "false"].includes(env.CI ?? ""))
    throw new UsageError(`--resume is not allowed in CI (CI=${env.CI}), which must run every test: leave it out`);
}
