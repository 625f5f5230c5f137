/** The flags for an app's settings, which `wherry deploy` and `wherry source` share. */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { parseDatabaseText, parseScheduleText } from "../apps/deploy/settings/added_service_text.ts";
import type { SettingsChange } from "../apps/deploy/settings/schema.ts";
import { parseVolumeText } from "../apps/deploy/settings/volume_text.ts";
import { type TlsMode, tlsModes } from "../wherry_api/networking/tls_annotation.ts";
import type { Cli } from "./cli.ts";
import { type DomainFlags, domainChangeOf } from "./domain_flags.ts";
import { UsageError } from "./errors.ts";
import { collect } from "./flags.ts";
import { readVariableFlags } from "./variable_flags.ts";

/**
 * The flags' types are declared by hand. The time and memory for inferring them grow exponentially with the number of
 * options, and exceed any machine's for `wherry source add`.
 */
interface SettingFlags extends DomainFlags {
  tls?: TlsMode;
  port?: number | false;
  probe?: string | false;
  env?: string[];
  envFile?: string[];
  profile?: string[];
  buildArg?: string[];
  buildContext?: string;
  target?: string;
  volume?: string[];
  with?: string[];
  releaseCommand?: string;
  schedule?: string[];
  releaseTimeout?: string;
  scale?: string[];
  failover?: boolean;
}

/** Adds the flags to the command, whose type does not change. */
export function withSettingFlags<
  T extends { addOption(option: never): unknown; on(event: string, listener: () => void): unknown },
>(command: T): T {
  const options = [
    repeatable(
      "--host <domain>",
      "Serve the app at this domain with TLS. SERVICE[:PORT]=DOMAIN selects a service, +DOMAIN adds one without replacing the main domain, and DOMAIN- removes one",
    ),
    new Option("--no-host", "Remove all domains"),
    repeatable("--redirect <from=to>", "Redirect a domain to one of the app's domains, or stop that with FROM-"),
    repeatable("--password <user:password>", "Require a password on all domains, or on one with DOMAIN=USER:PASSWORD"),
    new Option("--no-password", "Remove all passwords; --password DOMAIN- removes one"),
    repeatable(
      "--allow-from <addresses>",
      "Admit only these addresses to all domains, or to one with DOMAIN=ADDRESSES",
    ),
    new Option("--no-allow-from", "Remove all allow-lists; --allow-from DOMAIN- removes one"),
    new Option("--https-redirect", "Redirect HTTP to HTTPS on all domains (default: on new domains)"),
    new Option("--no-https-redirect", "Serve the domains over HTTP too"),
    new Option("--tls <mode>", "How the domains get their certificates (default: auto)").choices(tlsModes),
    new Option("--port <port>", "Port on which the app listens (default: from EXPOSE)").argParser(parsePort),
    new Option("--no-port", "Use the default port again"),
    new Option("--probe <path>", "Path that is requested to check the app's domains (default: /)").argParser(
      parseProbe,
    ),
    new Option("--no-probe", "Send no requests to check the app's domains"),
    repeatable("-e, --env <name=value>", "Set a variable, or remove it with NAME-"),
    repeatable("--env-file <file>", "Set the variables of a local file"),
    repeatable("--profile <name>", 'Compose profile to enable, or "" for none'),
    repeatable("--build-arg <name=value>", "Set an ARG of a Dockerfile app, or remove it with NAME-"),
    new Option("--build-context <dir>", "Directory that a Dockerfile app is built from (default: the Dockerfile's)"),
    new Option("--target <stage>", 'Stage of a Dockerfile app to build, or "" for the last'),
    repeatable("-v, --volume <name:path>", "Mount a volume in a Dockerfile app, or remove it with PATH-"),
    repeatable(
      "--with <database>",
      "Add postgres, mariadb or redis to a Dockerfile app as NAME[:VERSION], or remove it with NAME-",
    ),
    new Option(
      "--release-command <command>",
      'Command that runs before each version of a Dockerfile app starts, or "" for none',
    ),
    new Option(
      "--release-timeout <duration>",
      'How long the release command may run, or "" to reset it (default: 25m)',
    ),
    repeatable("--scale <service=number>", "Set a service's number of replicas, or reset it with SERVICE-"),
    repeatable(
      "--schedule <name=line>",
      'Run a command as in a crontab: "[SERVICE/]NAME=0 3 * * * COMMAND", or remove it with NAME-',
    ),
    new Option(
      "--failover",
      "Keep the app running if a server is lost: replicate its volumes, and move its services. Commits become slower, and a failover loses the last seconds of writes",
    ),
    new Option("--no-failover", "Turn failover off, and keep the data"),
  ];
  // Commander would let the last flag win, and `--host a --no-host` would remove the domain.
  for (const name of ["host", "port", "probe", "password", "allow-from", "https-redirect", "failover"]) {
    const given = new Set<string>();
    for (const flag of [name, `no-${name}`])
      command.on(`option:${flag}`, () => {
        if (given.add(flag).size > 1)
          throw new UsageError(`--${name} and --no-${name} contradict each other: give one`);
      });
  }
  // Safe cast: a command accepts any option, and `never` only keeps its type from being inferred.
  for (const option of options) command.addOption(option as never);
  return command;
}

const repeatable = (flags: string, help: string) => new Option(flags, `${help}; repeatable`).argParser(collect);

/** A setting is undefined if its flag was not given. */
export async function settingsChangeOf(cli: Cli, parsedFlags: object): Promise<SettingsChange> {
  const flags: SettingFlags = parsedFlags;
  const orRemoved = <T>(value: T | false | "") => (value === false || value === "" ? null : value);
  return {
    ...domainChangeOf(flags),
    port: orRemoved(flags.port),
    tls: flags.tls,
    probe: flags.probe === false ? "off" : flags.probe,
    profiles: flags.profile?.filter((profile) => profile !== ""),
    variables: (flags.env ?? flags.envFile) && (await readVariableFlags(cli, flags)),
    buildArgs: flags.buildArg && Object.fromEntries(flags.buildArg.map((text) => parseBuildArg(cli, text))),
    buildContext: orRemoved(flags.buildContext),
    target: orRemoved(flags.target),
    volumes: flags.volume && parseVolumes(flags.volume),
    databases: flags.with && entriesOnce("--with", flags.with, parseDatabaseText),
    releaseCommand: orRemoved(flags.releaseCommand),
    releaseTimeout: orRemoved(flags.releaseTimeout),
    scale: flags.scale && entriesOnce("--scale", flags.scale, parseScale),
    schedules: flags.schedule && entriesOnce("--schedule", flags.schedule, parseSchedule),
    failover: orRemoved(flags.failover),
  };
}

function entriesOnce(flag: string, texts: readonly string[], parse: (text: string) => [string, string | null]) {
  for (const [name, same] of Map.groupBy(new Set(texts), (text) => parse(text)[0]))
    if (same.length > 1) throw new UsageError(`${flag} is given twice for ${name}: give it once`);
  return Object.fromEntries(texts.map(parse));
}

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
