import { type CommandUnknownOpts, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { parseTypedPeriod, typedTimeExamples } from "../lib/typed_time.ts";
import { UsageError } from "./errors.ts";

const trueValues = new Set(["true", "1", "t", "T", "TRUE", "True"]);
const falseValues = new Set(["false", "0", "f", "F", "FALSE", "False"]);

/**
 * Rewrites kubectl's flag syntax into a form that commander can parse. Handles `--wait=false`, `-l=app=web`, and flags
 * such as `--dry-run`, whose optional value must follow "=". Arguments after "--" are left unchanged.
 */
export function normaliseFlags(
  args: readonly string[],
  command: CommandUnknownOpts,
  stopsAtFirstPositional = false,
): string[] {
  const argv = [...args];
  const normalised: string[] = [];
  /** The positions of the boolean flags in `normalised`, so that a later `--flag=false` can remove them. */
  const booleanFlagsByPosition = new Map<number, Option>();
  const cancelledPositions = new Set<number>();
  const uncancelledArgs = () => normalised.filter((_, position) => !cancelledPositions.has(position));
  const byName = new Map<string, Option>();
  for (const option of command.options) {
    if (option.long) byName.set(option.long, option);
    if (option.short) byName.set(option.short, option);
  }
  for (let index = 0; index < argv.length; index++) {
    // Split combined short flags, such as -Rf, so that each is handled like a separate flag.
    const [, first = "", second = "", rest = ""] = /^(-[A-Za-z])([A-Za-z])([\s\S]*)$/.exec(argv[index] ?? "") ?? [];
    if (byName.get(first)?.isBoolean() && byName.get(`-${second}`)?.optional === false)
      argv.splice(index, 1, first, `-${second}${rest}`);
    const arg = argv[index] ?? "";
    if (arg === "--" || (stopsAtFirstPositional && !arg.startsWith("-")))
      return [...uncancelledArgs(), ...argv.slice(index)];
    const assignment = /^(--[^=]+|-[A-Za-z])=([\s\S]*)$/.exec(arg);
    const name = assignment?.[1] ?? arg;
    const option = byName.get(name);
    if (option === undefined) normalised.push(arg);
    else if (option.required) {
      // In commander, `required` and `optional` refer to the flag's value, not to the flag itself.
      if (assignment) normalised.push(option.long ?? name, assignment[2] ?? "");
      else if (index + 1 < argv.length) normalised.push(name, argv[++index] ?? "");
      else normalised.push(name);
    } else if (option.optional && option.presetArg === undefined) {
      // Such a flag is not kubectl's, and takes its value from the next argument too.
      normalised.push(arg);
    } else if (option.optional) {
      // Safe cast: every preset is a string.
      normalised.push(`${option.long ?? name}=${assignment ? assignment[2] : (option.presetArg as string)}`);
    } else if (assignment === null || trueValues.has(assignment[2] ?? "")) {
      booleanFlagsByPosition.set(normalised.length, option);
      normalised.push(name);
    } else if (falseValues.has(assignment[2] ?? "")) {
      for (const [position, earlier] of booleanFlagsByPosition)
        if (earlier === option) cancelledPositions.add(position);
      const negated = `--no-${name.slice(2)}`;
      if (byName.has(negated)) normalised.push(negated);
    } else throw new UsageError(`invalid argument "${assignment[2]}" for "${name}" flag: must be true or false`);
  }
  return uncancelledArgs();
}

export function parseInteger(text: string): number {
  if (!/^-?\d+$/.test(text)) throw new InvalidArgumentError("It must be a whole number.");
  return Number(text);
}

/** Parses a Go duration such as "60s", "1m30s" or "500ms" into milliseconds. A bare number is seconds. */
export function parseDurationMs(text: string): number {
  if (/^\d+$/.test(text)) return Number(text) * 1000;
  const unitsMs: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(h|ms|m|s)/g)];
  if (parts.length === 0 || parts.map(([part]) => part).join("") !== text)
    throw new InvalidArgumentError("It must be a duration such as 60s or 1m30s.");
  return parts.reduce((sum, [, amount, unit]) => sum + Number(amount) * (unitsMs[unit ?? ""] ?? 0), 0);
}

/** Reads --since and --until, which take a time or a duration before now. */
export async function parsePeriodFlags(
  flags: { readonly since?: string; readonly until?: string },
  nowMs: number,
  warn: (text: string) => Promise<void>,
) {
  const period = parseTypedPeriod(flags.since, flags.until, nowMs);
  const flag = Number.isNaN(period.sinceMs) || flags.until === undefined ? "since" : "until";
  if (Number.isNaN(period.sinceMs) || Number.isNaN(period.untilMs))
    throw new UsageError(`--${flag} ${JSON.stringify(flags[flag])} is not a time: use ${typedTimeExamples}`);
  for (const text of [flags.since, flags.until]) {
    const [, hours, minutes] = /^(1\d|2[0-3])([0-5]\d)$/.exec(text ?? "") ?? [];
    if (hours) await warn(`note: ${text} is read as seconds ago. For the time of day, write ${hours}:${minutes}`);
  }
  return period;
}

const secondsPerUnit: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400 };

/** Parses the lifetime of a credential, which is at least one `shortest`. */
export function ttlSecondsOf(ttl: string, shortest: "second" | "minute"): number {
  const [, count, unit = ""] = /^(\d+)([smhd])$/.exec(ttl) ?? [];
  const seconds = Number(count) * (secondsPerUnit[unit] ?? Number.NaN);
  if (seconds >= (shortest === "minute" ? 60 : 1) && seconds <= 31_536_000) return seconds;
  throw new UsageError(
    `--ttl ${JSON.stringify(ttl)} must be between one ${shortest} and 365 days, such as 30m, 24h or 7d`,
  );
}

export function collect(value: string, previous: readonly string[] | undefined): string[] {
  return [...(previous ?? []), value];
}

/** Collects the values of a repeatable, comma-separated flag. */
export function commaSeparated(value: string, previous: readonly string[] | undefined): string[] {
  return [...(previous ?? []), ...value.split(",")];
}

export type DryRun = "none" | "client" | "server";

export const dryRunOption = new Option(
  "--dry-run [mode]",
  "Make no changes: client only prints, server submits without persisting; --dry-run alone means client (default: none)",
)
  .preset("client")
  .argParser((mode: string): DryRun => {
    if (mode === "none" || mode === "client" || mode === "server") return mode;
    // kubectl has deprecated these values, but accepts them.
    if (trueValues.has(mode) || mode === "unchanged") return "client";
    if (falseValues.has(mode)) return "none";
    throw new InvalidArgumentError("It must be none, client or server.");
  });

/** Sets the fieldValidation parameter, which controls how the server handles unknown fields. */
export const validateOption = new Option(
  "--validate [mode]",
  "Handling of unknown fields: strict or true rejects them, warn reports them, ignore or false drops them",
)
  .preset("strict")
  .argParser((mode: string): string => {
    const modes: Readonly<Record<string, string>> = { strict: "Strict", true: "Strict", warn: "Warn" };
    const chosen = { ...modes, ignore: "Ignore", false: "Ignore" }[mode];
    if (chosen === undefined) throw new InvalidArgumentError("It must be strict, warn, ignore, true or false.");
    return chosen;
  });

export const kustomizeOption = new Option(
  "-k, --kustomize <dir>",
  "Read the objects of this kustomization; needs kustomize or kubectl on the PATH",
);

/** Passes the value of -k to the command as its -f, which `readManifests` then builds. Returns whether -k was given. */
export function kustomizationAsFilename(command: CommandUnknownOpts): boolean {
  const { kustomize, filename, recursive } = command.opts();
  if (kustomize === undefined) return false;
  if (kustomize === "") throw new UsageError("-k requires a directory. For the working directory, use -k .");
  if (filename !== undefined) throw new UsageError("only one of -f or -k can be specified");
  if (recursive !== undefined) throw new UsageError("the -k flag can't be used with -f or -R");
  command.setOptionValue("filename", [kustomize]);
  return true;
}

export const outputOption = new Option(
  "-o, --output <format>",
  "Output format: json, yaml, name, wide, jsonpath=TEMPLATE, jsonpath-as-json=TEMPLATE, custom-columns=SPEC, go-template=TEMPLATE, jsonpath-file=FILE, custom-columns-file=FILE or go-template-file=FILE",
);

export const saveConfigOption = new Option(
  "--save-config",
  "Store the configuration in the last-applied annotation, so that apply can update the object later",
);

export const selectorOption = new Option("-l, --selector <query>", "Filter by label, such as app=web,tier!=test");
export const fieldSelectorOption = new Option(
  "--field-selector <query>",
  "Filter by field, such as status.phase=Running",
);
export const allNamespacesOption = new Option("-A, --all-namespaces", "Include all namespaces");
