/** The flags for an app's settings, which `wherry deploy` and `wherry source` share. */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import { checkPolicyValues } from "../../apps/deploy/policy/policy.ts";
import type { PolicyChange } from "../../apps/deploy/protocol/protocol.ts";
import { parseDatabaseText, parseScheduleText } from "../../apps/model/settings/added_service_text.ts";
import type { SettingsChange } from "../../apps/model/settings/schema.ts";
import { everyService, parseServiceEntryText } from "../../apps/model/settings/service_entry_text.ts";
import { policyTable, type SettingDefinition, settingTable, Values } from "../../apps/model/settings/table.ts";
import { parseVolumeText } from "../../apps/model/settings/volume_text.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { collect } from "../flags.ts";
import { absolutePath } from "../path.ts";
import { type DomainFlags, domainChangeOf } from "./domain_flags.ts";
import { readVariableFlags } from "./variable_flags.ts";

/**
 * The flags with a syntax of their own. Their types are declared by hand. The time and memory for inferring them grow
 * exponentially with the number of options, and exceed any machine's for `wherry source add`.
 */
interface SettingFlags extends DomainFlags {
  probe?: string | false;
  requestLog?: boolean;
  continuousBackup?: boolean;
  env?: string[];
  envFile?: string[];
  buildArg?: string[];
  volume?: string[];
  with?: string[];
  schedule?: string[];
  scale?: string[];
  updateOrder?: string[];
  memory?: string[] | false;
  cpus?: string[] | false;
}

/** Adds the flags to the command, whose type does not change. */
export function withSettingFlags<
  T extends { addOption(option: never): unknown; on(event: string, listener: () => void): unknown },
>(command: T): T {
  const options = [...Object.values(settingTable), ...Object.values(policyTable)].flatMap(optionsOf);
  // Commander would let the last flag win, and `--host a --no-host` would remove the domain.
  for (const { flag } of Object.values(settingTable).filter(({ offHelp }) => offHelp)) {
    const name = flag.slice(2);
    const given = new Set<string>();
    for (const form of [name, `no-${name}`])
      command.on(`option:${form}`, () => {
        if (given.add(form).size > 1)
          throw new UsageError(`--${name} and --no-${name} contradict each other: give one`);
      });
  }
  // Safe cast: a command accepts any option, and `never` only keeps its type from being inferred.
  for (const option of options) command.addOption(option as never);
  return command;
}

function optionsOf({ schema, flag, shortFlag, argument, help, offHelp }: SettingDefinition): Option[] {
  if (help === undefined) return [];
  const usage = `${shortFlag ? `${shortFlag}, ` : ""}${flag}${argument ? ` <${argument}>` : ""}`;
  const isRepeatable = schema === Values || schema instanceof z.ZodArray || flag === "--host";
  const option = isRepeatable ? repeatable(usage, help) : new Option(usage, help);
  if (argument && schema instanceof z.ZodEnum) option.choices(schema.options.map(String));
  if (flag === "--port") option.argParser(parsePort);
  if (flag === "--probe") option.argParser(parseProbe);
  return [
    option,
    ...(offHelp ? [new Option(`--no-${flag.slice(2)}`, offHelp)] : []),
    ...(flag === "--env" ? [repeatable("--env-file <file>", "Set the variables of a local file")] : []),
  ];
}

const repeatable = (flags: string, help: string) => new Option(flags, `${help}; repeatable`).argParser(collect);

/** Returns what each setting's flag was given. In a list, "" stands for no entry. */
const givenValues = (table: Record<string, SettingDefinition>, flags: object) =>
  Object.entries(table).map(([name, { flag, help }]): [string, unknown] => {
    const value = help && fieldOf(flags, new Option(flag).attributeName());
    return [name, Array.isArray(value) ? value.filter((one) => one !== "") : value];
  });

/** A setting is undefined if its flag was not given. The --no- form and an empty value remove it. */
export async function settingsChangeOf(cli: Cli, parsedFlags: object): Promise<SettingsChange> {
  const flags: SettingFlags = parsedFlags;
  const given = givenValues(settingTable, flags).map(([name, value]) => [
    name,
    value === false || value === "" ? null : value,
  ]);
  const change: SettingsChange = {
    ...Object.fromEntries(given),
    ...domainChangeOf(flags),
    probe: flags.probe === false ? "off" : flags.probe,
    requestLog: flags.requestLog === undefined ? undefined : flags.requestLog ? null : "off",
    continuousBackup: flags.continuousBackup === undefined ? undefined : flags.continuousBackup ? "on" : "off",
    variables: (flags.env ?? flags.envFile) && (await readVariableFlags(cli, flags)),
    buildArgs: flags.buildArg && Object.fromEntries(flags.buildArg.map((text) => parseBuildArg(cli, text))),
    volumes: flags.volume && parseVolumes(flags.volume),
    databases: flags.with && entriesOnce("--with", flags.with, parseDatabaseText),
    scale: flags.scale && entriesOnce("--scale", flags.scale, parseScale),
    updateOrder: flags.updateOrder && entriesOnce("--update-order", flags.updateOrder, parseServiceEntryText),
    memory: limitEntries("--memory", flags.memory),
    cpus: limitEntries("--cpus", flags.cpus),
    schedules: flags.schedule && entriesOnce("--schedule", flags.schedule, parseSchedule),
  };
  checkSizes(settingTable, change);
  return change;
}

/** Throws if a value is malformed. */
export function policyChangeOf(flags: object & Pick<PolicyChange, "allow">): PolicyChange {
  const change: PolicyChange = Object.fromEntries(givenValues(policyTable, flags));
  checkSizes(policyTable, change);
  checkPolicyValues(change);
  return change.autoUpdate && flags.allow ? { ...change, allow: flags.allow } : change;
}

/** Throws if a value, a key of a map, or a list exceeds the limit of its stored form. */
function checkSizes(table: Record<string, SettingDefinition>, change: object): void {
  for (const [name, { schema, flag, argument }] of Object.entries(table)) {
    const issue = schema
      .safeParse(fieldOf(change, name))
      .error?.issues.flatMap((one) => (one.code === "invalid_key" ? one.issues : one))
      .find((one) => one.code === "too_big");
    if (issue === undefined) continue;
    if (issue.origin === "array") throw new UsageError(`${flag} is given more than ${issue.maximum} times: give fewer`);
    const fix = argument === "command" ? "put the command in a script, and run that" : "shorten it";
    throw new UsageError(`${flag} is longer than ${issue.maximum} characters: ${fix}`);
  }
}

/** Whether the change has a part of the policy that a Git source does not store. */
export const hasPolicyFlags = ({ autoUpdate, allowEgress }: PolicyChange = {}): boolean =>
  (autoUpdate ?? allowEgress) !== undefined;

function entriesOnce(flag: string, texts: readonly string[], parse: (text: string) => [string, string | null]) {
  for (const [name, same] of Map.groupBy(new Set(texts), (text) => parse(text)[0]))
    if (same.length > 1)
      throw new UsageError(`${flag} is given twice for ${name === everyService ? "all services" : name}: give it once`);
  return Object.fromEntries(texts.map(parse));
}

const limitEntries = (flag: string, texts: readonly string[] | false | undefined) =>
  texts === false ? null : texts && entriesOnce(flag, texts, parseServiceEntryText);

function parseSchedule(text: string): [string, string | null] {
  const entry = parseScheduleText(text);
  if (entry !== undefined) return entry;
  throw new UsageError(
    `--schedule ${JSON.stringify(text)} has no name: use a value such as "cleanup=0 3 * * * ./cleanup", or NAME- to remove a command`,
  );
}

function parseScale(text: string): [string, string | null] {
  const [, service, count = null] = /^([^\s=]+)(?:=(.*)|-)$/.exec(text) ?? [];
  if (service !== undefined) return [service, count];
  throw new UsageError(
    `--scale ${JSON.stringify(text)} must be SERVICE=NUMBER, such as web=3, or SERVICE- to reset it`,
  );
}

function parseVolumes(texts: readonly string[]): Record<string, string | null> {
  for (const [path, same] of Map.groupBy(new Set(texts), (text) => parseVolumeText(text)[0].replace(/\/$/, "")))
    if (same.length > 1)
      throw new UsageError(`--volume ${same.join(" and ")} contradict each other: give one for ${path}`);
  return Object.fromEntries(texts.map(parseVolumeText));
}

/** As in `docker build`, a name without a value takes the shell's value. */
function parseBuildArg({ env }: Cli, text: string): [string, string | null] {
  const [, name = "", removal, value = env.environment[name]] = /^([^=]+?)(?:(-)|=(.*))?$/s.exec(text) ?? [];
  if (removal !== undefined) return [name, null];
  if (name !== "" && value !== undefined) return [name, value];
  throw new UsageError(`--build-arg ${JSON.stringify(text)} must be NAME=VALUE, or NAME- to remove an argument`);
}

function parseProbe(text: string): string {
  if (text === "") throw new UsageError("--probe is empty: specify a path, or turn the probe off with --no-probe");
  return text;
}

function parsePort(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= 65535) return Number(text);
  throw new InvalidArgumentError("It must be a number from 1 to 65535.");
}

/** Returns the absolute paths of --env-file. */
export function envFilesOf({ env }: Cli, parsedFlags: object): string[] {
  const { envFile = [] }: Pick<SettingFlags, "envFile"> = parsedFlags;
  return envFile.map((file) => absolutePath(env.workingDirectory, file));
}
