/**
 * The definition of each setting of an app. The flags, the schemas of requests, sources and stored data, the merge and
 * the displays are derived from it. DESIGN.md lists the steps for a new setting. This module does no I/O.
 */

import { z } from "zod";
import { type Message, onlyCli, worded } from "../../../wherry_api/deploy/wording.ts";
import { tlsModes } from "../../../wherry_api/networking/tls_annotation.ts";
import { entryText, parseDomainText, perDomainText, usersOf } from "../../compose/syntax/domain_text.ts";
import { databaseText } from "./added_service_text.ts";
import { serviceEntryText } from "./service_entry_text.ts";
import { volumeText } from "./volume_text.ts";

export type AppKind = "compose" | "dockerfile" | "manifests";

export interface SettingDefinition {
  /** The stored form. It also decides the merge: `Values` are merged by key, and any other value is replaced. */
  readonly schema: z.ZodType;
  readonly flag: string;
  readonly shortFlag?: string;
  /** Absent for a switch. */
  readonly argument?: string;
  /** Absent if the flag belongs to another setting. */
  readonly help?: string;
  /** The help of the flag's --no- form, if it has one. */
  readonly offHelp?: string;
  /** The heading in `wherry source show` (default: the flag's words). */
  readonly title?: string;
  /** Shows one entry of `Values`, without its secrets (default: KEY=VALUE). */
  readonly showEntry?: (entry: readonly [string, string]) => string;
  /** Returns why the setting would have no effect, if it would have none. */
  readonly whyIneffective?: (settings: Prerequisites, kind: AppKind) => Message | false;
  /** Where a Compose file has the same setting. */
  readonly composeKey?: string;
  /** Whether a branch's preview gets production's value. It is opt-in, so that a new setting cannot leak. */
  readonly reachesPreviews?: true;
}

/** The settings on which others depend. */
interface Prerequisites {
  readonly host?: string | undefined;
  readonly releaseCommand?: string | undefined;
  readonly schedules?: Readonly<Record<string, string>> | undefined;
}

export const Text = z.string().max(1024);
export const Values = z.record(Text, z.string());

const setting = <Schema extends z.ZodType>(
  schema: Schema,
  definition: Omit<SettingDefinition, "schema">,
): SettingDefinition & { readonly schema: Schema } => ({ schema, ...definition });

const needsDomain = worded`applies only to a domain: add one${onlyCli(" with --host")}`;

const onlyForDockerfile = (composeKey: string): Pick<SettingDefinition, "composeKey" | "whyIneffective"> => ({
  composeKey,
  whyIneffective: (_, kind) =>
    kind !== "dockerfile" &&
    `applies only to an app without a Compose file: set ${composeKey} in that file instead, or deploy only the Dockerfile (-f Dockerfile)`,
});

const Port = z.number().refine((port) => Number.isInteger(port) && port >= 1 && port <= 65_535, "must be 1 to 65535");

/**
 * The settings that each release stores, and that a rollback restores. They are stored in this order, so a new one goes
 * last: otherwise an unchanged deploy would change the Secret.
 */
export const settingTable = {
  /** The main domain, as "HOSTNAME" or "SERVICE:PORT=HOSTNAME". The Compose converter validates it. */
  host: setting(Text, {
    flag: "--host",
    argument: "domain",
    help: "Serve the app at this domain with TLS, or at an automatic name with auto. SERVICE[:PORT]=DOMAIN selects a service, +DOMAIN adds one without replacing the main domain, and DOMAIN- removes one",
    offHelp: "Remove all domains",
  }),
  port: setting(Port, {
    flag: "--port",
    argument: "port",
    help: "Port on which the app listens (default: from EXPOSE)",
    offHelp: "Use the default port again",
    whyIneffective: ({ host }, kind) =>
      kind !== "dockerfile" &&
      (host
        ? parseDomainText(host).port !== undefined && `has no effect, because ${host} names its port: give one of them`
        : worded`${needsDomain}, or publish the port in the Compose file`),
    reachesPreviews: true,
  }),
  tls: setting(z.enum(tlsModes), {
    flag: "--tls",
    argument: "mode",
    help: "How the domains get their certificates (default: auto)",
    title: "TLS",
    whyIneffective: ({ host }) => !host && needsDomain,
    reachesPreviews: true,
  }),
  /** The other domains. DESIGN.md describes this and the next four settings. */
  domains: setting(Values, {
    flag: "--host",
    showEntry: (entry) => `+${entryText(entry)}`,
    whyIneffective: ({ host }) => !host && "needs a main domain: set host too",
  }),
  redirects: setting(Values, {
    flag: "--redirect",
    argument: "from=to",
    help: "Redirect a domain to one of the app's domains, or stop that with FROM-",
    title: "Redirects",
    showEntry: perDomainText,
  }),
  passwords: setting(Values, {
    flag: "--password",
    argument: "user:password",
    help: "Require a password on all domains, or on one with DOMAIN=USER:PASSWORD",
    offHelp: "Remove all passwords; --password DOMAIN- removes one",
    title: "Passwords",
    showEntry: ([host, lines]) => perDomainText([host, `${usersOf(lines)}`]),
  }),
  allowFrom: setting(Values, {
    flag: "--allow-from",
    argument: "addresses",
    help: "Admit only these addresses to all domains, or to one with DOMAIN=ADDRESSES",
    offHelp: "Remove all allow-lists; --allow-from DOMAIN- removes one",
    title: "Allowed from",
    showEntry: perDomainText,
  }),
  httpsRedirect: setting(z.enum(["on", "off"]), {
    flag: "--https-redirect",
    help: "Redirect HTTP to HTTPS on all domains (default: on new domains)",
    offHelp: "Serve the domains over HTTP too",
    title: "HTTPS redirect",
    reachesPreviews: true,
  }),
  /** A path, or "off". */
  probe: setting(Text, {
    flag: "--probe",
    argument: "path",
    help: "Path that is requested to check the app (default: /)",
    offHelp: "Send no requests to check the app",
    reachesPreviews: true,
  }),
  profiles: setting(z.array(Text).max(100), {
    flag: "--profile",
    argument: "name",
    help: 'Compose profile to enable, or "" for none',
    title: "Profiles",
    whyIneffective: (_, kind) => kind === "dockerfile" && "needs a Compose file",
    reachesPreviews: true,
  }),
  variables: setting(Values, {
    flag: "--env",
    shortFlag: "-e",
    argument: "name=value",
    help: "Set a variable, or remove it with NAME-",
    showEntry: ([name]) => name,
  }),
  buildArgs: setting(Values, {
    flag: "--build-arg",
    argument: "name=value",
    help: "Set an ARG of a Dockerfile app, or remove it with NAME-",
    title: "Build arguments",
    showEntry: ([name]) => name,
    ...onlyForDockerfile("build.args"),
  }),
  /** Relative to the deployed directory or the repository's root. */
  buildContext: setting(Text, {
    flag: "--build-context",
    argument: "dir",
    help: "Directory that a Dockerfile app is built from (default: the Dockerfile's)",
    ...onlyForDockerfile("build.context"),
    reachesPreviews: true,
  }),
  target: setting(Text, {
    flag: "--target",
    argument: "stage",
    help: 'Stage of a Dockerfile app to build, or "" for the last',
    ...onlyForDockerfile("build.target"),
    reachesPreviews: true,
  }),
  /** "SOURCE" or "SOURCE:MODE", by the path in the container. An empty source is an anonymous volume. */
  volumes: setting(Values, {
    flag: "--volume",
    shortFlag: "-v",
    argument: "name:path",
    help: "Mount a volume in a Dockerfile app, or remove it with PATH-",
    title: "Volumes",
    showEntry: volumeText,
    ...onlyForDockerfile("volumes"),
    reachesPreviews: true,
  }),
  /** The version, by the database's name. An empty version is that of the existing data, or else the default. */
  databases: setting(Values, {
    flag: "--with",
    argument: "database",
    help: "Add postgres, pgvector, mariadb or redis to a Dockerfile app as NAME[:VERSION], or remove it with NAME-",
    title: "Databases",
    showEntry: databaseText,
    ...onlyForDockerfile("a service for the database"),
    reachesPreviews: true,
  }),
  releaseCommand: setting(Text, {
    flag: "--release-command",
    argument: "command",
    help: 'Command that runs before each version of a Dockerfile app starts, or "" for none',
    ...onlyForDockerfile("a one-shot service"),
    reachesPreviews: true,
  }),
  /** Lines of a crontab, by "NAME" in a Dockerfile app and by "SERVICE/NAME" in a Compose project. */
  schedules: setting(Values, {
    flag: "--schedule",
    argument: "name=line",
    help: 'Run a command as in a crontab: "[SERVICE/]NAME=0 3 * * * COMMAND", or remove it with NAME-',
    title: "Schedules",
    composeKey: "x-wherry-schedules",
    whyIneffective: ({ schedules = {} }, kind) =>
      kind === "compose" &&
      Object.keys(schedules).some((key) => !key.includes("/")) &&
      "needs a service in a Compose project: write SERVICE/NAME in place of NAME",
  }),
  releaseTimeout: setting(Text, {
    flag: "--release-timeout",
    argument: "duration",
    help: 'How long the release command may run, or "" to reset it (default: 25m)',
    composeKey: "the label wherry.io/release-timeout",
    reachesPreviews: true,
  }),
  scale: setting(Values, {
    flag: "--scale",
    argument: "service=number",
    help: "Set a service's number of replicas, or reset it with SERVICE-",
    composeKey: "deploy.replicas",
  }),
  failover: setting(z.boolean(), {
    flag: "--failover",
    help: "Keep the app running if a server is lost: replicate its volumes, and move its services. Commits become slower, and a failover loses the last seconds of writes",
    offHelp: "Turn failover off, and keep the data",
  }),
  /** "stop-first" or "start-first", by service, or by "*" for the services that have no entry. */
  updateOrder: setting(Values, {
    flag: "--update-order",
    argument: "[service=]order",
    help: 'Whether the old version stops before the new one starts: stop-first or start-first. A Compose service with a volume starts first only if it is named. SERVICE- or "" resets it',
    showEntry: serviceEntryText,
    composeKey: "deploy.update_config.order",
    reachesPreviews: true,
  }),
  /** Stored only if the log is off. */
  requestLog: setting(z.literal("off"), {
    flag: "--request-log",
    help: "Log the requests to the app's domains, with the clients' addresses (default: on)",
    offHelp: "Stop logging the app's requests; they are still counted, and what the app prints is still kept",
    reachesPreviews: true,
  }),
  startCommand: setting(Text, {
    flag: "--start-command",
    argument: "command",
    help: 'Command that starts an app without a Compose file, or "" for the detected one or the image\'s',
    ...onlyForDockerfile("command"),
    reachesPreviews: true,
  }),
  procfile: setting(z.boolean(), {
    flag: "--procfile",
    help: "Run the lines of the Procfile beside a Dockerfile as services (default: only without a Dockerfile)",
    offHelp: "Ignore the Procfile beside a Dockerfile",
    ...onlyForDockerfile("a service for each line"),
    reachesPreviews: true,
  }),
  syncWrites: setting(z.boolean(), {
    flag: "--sync-writes",
    help: "With --failover, lose no confirmed write: answer a request that can change data only when a second server has the data. Such requests become slower",
    offHelp: "Answer without waiting for the second server",
  }),
  /** Without it, each database stays as it runs (../../plan/databases/continuous_backup.ts). */
  continuousBackup: setting(z.enum(["on", "off"]), {
    flag: "--continuous-backup",
    help: "Send PostgreSQL's log to the backup destination, so that any second of the last week can be restored; restarts it once (default: for a new --with postgres)",
    offHelp: "Back PostgreSQL up only on the schedule",
  }),
  /** A size by service, or by "*" for the services that have no entry and are not databases. */
  memory: setting(Values, {
    flag: "--memory",
    argument: "[service=]size",
    help: "Limit the memory of each service but the databases, or of one, to a size such as 512M. It reserves nothing. SERVICE- removes a limit",
    offHelp: "Remove all limits of --memory",
    showEntry: serviceEntryText,
    composeKey: "mem_limit",
    reachesPreviews: true,
  }),
  /** A number of cores, with the keys of `memory`. */
  cpus: setting(Values, {
    flag: "--cpus",
    argument: "[service=]number",
    help: "Limit the CPU of each service but the databases, or of one, to a number of cores such as 0.5. It reserves nothing. SERVICE- removes a limit",
    offHelp: "Remove all limits of --cpus",
    title: "CPUs",
    showEntry: serviceEntryText,
    composeKey: "cpus",
    reachesPreviews: true,
  }),
};

/**
 * The settings that decide how an app is updated. They are stored beside its releases (../../deploy/policy/policy.ts),
 * because a rollback, or a request that omits them, must not change them.
 */
export const policyTable = {
  rehearse: setting(z.boolean(), {
    flag: "--rehearse",
    help: "Try this and later deploys on a copy of the app's data first; for administrators",
    offHelp: "Stop rehearsing the app's deploys",
  }),
  /** A cron expression, or false to end automatic updates. */
  autoUpdate: setting(z.union([Text, z.literal(false)]), {
    flag: "--auto-update",
    argument: "schedule",
    help: "Rehearse and deploy newer images of the app's tags on this cron schedule; for administrators",
    offHelp: "Stop updating the app automatically",
  }),
  allowEgress: setting(z.array(z.string().max(300)).max(100), {
    flag: "--allow-egress",
    argument: "destination",
    help: 'Let this and later rehearsals reach HOST[:PORT] or a range, or "" for none. Never name a database',
  }),
};

/** Returns the flag as a heading: "Release command" for --release-command. */
export const flagWords = ({ flag }: SettingDefinition): string =>
  flag.charAt(2).toUpperCase() + flag.slice(3).replaceAll("-", " ");

/** Returns one text for each entry of a map or a list, and none for a setting that is not set. */
export function settingTexts(
  { showEntry = (entry) => entry.join("=") }: SettingDefinition,
  value: string | number | boolean | readonly string[] | Readonly<Record<string, string>> | undefined,
): string[] {
  if (typeof value !== "object") return value ? [value === true ? "yes" : `${value}`] : [];
  return Array.isArray(value) ? value : Object.entries(value).map(showEntry);
}
