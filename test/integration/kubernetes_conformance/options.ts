import { parseArgs } from "node:util";

/** A failure that the message explains completely, so that no stack is printed. */
export class UsageError extends Error {}

/** A test with a Feature label needs a special cluster, and a disruptive one stops components over SSH. */
const stable = "!Conformance && Feature: isEmpty && !Alpha && !Beta && !Disruptive && !Flaky";

/** Ginkgo's label filters. No test is in two sets. */
const sets: Readonly<Record<string, string>> = {
  conformance: "Conformance",
  node: `${stable} && NodeConformance && !Slow && !Serial`,
  wider: `${stable} && !NodeConformance && !Slow && !Serial`,
  slow: `${stable} && Slow && !Serial`,
  serial: `${stable} && Serial`,
};

export const usage = `Usage: bun run kubernetes-conformance [FLAGS] [SET...]

Run Kubernetes' end-to-end suite against dist/wherry. It needs root, Debian, Docker and Go.

SET is ${Object.keys(sets).join(", ")} (default: conformance; with --focus or --failed-in, all of them)

  --focus REGEXP    Run only the tests whose names match
  --failed-in NAME  Run only the tests that failed in the run NAME
  --name NAME       Name the run and its directory of reports; runs with different names can overlap
                    (default: the sets, or "focus" or "repeat")
  --procs N         Run N tests at once; serial tests run last, one at a time (default: 8)
  --seed N          Order the tests by this seed (default: 1)
  --three-servers   Use three servers with the containerd image store, through a follower
                    (default: a server and an agent with the classic store)
  --list            Print the selected tests without running them`;

export interface Options {
  readonly name: string;
  readonly labelFilter: string;
  readonly focus: string | undefined;
  readonly failedIn: string | undefined;
  readonly procs: number;
  readonly seed: number;
  readonly threeServers: boolean;
  readonly list: boolean;
  readonly help: boolean;
}

function positiveInteger(flag: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new UsageError(`--${flag} must be a positive integer, not "${text}"`);
  return Number(text);
}

function labelFilterOf(set: string): string {
  if (!Object.hasOwn(sets, set))
    throw new UsageError(`Unknown set "${set}": choose from ${Object.keys(sets).join(", ")}`);
  return `(${sets[set]})`;
}

function parseFlags(args: readonly string[]) {
  const [text, flag] = [{ type: "string" }, { type: "boolean", default: false }] as const;
  const values = { focus: text, "failed-in": text, name: text, procs: text, seed: text };
  const options = { ...values, "three-servers": flag, list: flag, help: flag };
  try {
    return parseArgs({ args, options, allowPositionals: true });
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}

export function parseOptions(args: readonly string[]): Options {
  const { values, positionals } = parseFlags(args);
  const { focus, "failed-in": failedIn } = values;
  if (focus !== undefined && failedIn !== undefined) throw new UsageError("Use either --focus or --failed-in");
  const narrowedBy = (focus !== undefined && "focus") || (failedIn !== undefined && "repeat") || undefined;
  const defaultSets = narrowedBy === undefined ? ["conformance"] : Object.keys(sets);
  const chosen = positionals.length > 0 ? positionals : defaultSets;
  const labelFilter = chosen.map(labelFilterOf).join(" || ");
  const name = values.name ?? narrowedBy ?? chosen.join("-");
  if (!/^\w[\w-]*$/.test(name)) throw new UsageError(`--name may contain letters, digits, - and _, unlike "${name}"`);
  return {
    name,
    labelFilter,
    focus,
    failedIn,
    procs: positiveInteger("procs", values.procs ?? "8"),
    seed: positiveInteger("seed", values.seed ?? "1"),
    threeServers: values["three-servers"],
    list: values.list,
    help: values.help,
  };
}
