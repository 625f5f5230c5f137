/** The flags of `wherry source set` for previews, and their output. */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { PreviewChange, type PreviewSummary } from "../../apps/sources/definition/previews.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { collect, parseDurationMs } from "../flags.ts";
import { domainChangeOf } from "../settings/domain_flags.ts";
import { readVariableFlags } from "../settings/variable_flags.ts";

/** Declared by hand, as `SettingFlags` is. */
interface PreviewFlags {
  previews?: string[] | false;
  previewDomain?: string;
  previewEnv?: string[];
  previewEnvFile?: string[];
  previewLimit?: number;
  previewTtl?: number;
  previewPassword?: string | false;
  previewAllowEgress?: string[];
}

function parseCount(text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It must be a whole number.");
}

/** Adds the flags to the command, whose type does not change (see `withSettingFlags`). */
export function withPreviewFlags<T extends { addOption(option: never): unknown }>(command: T): T {
  const repeatable = (flags: string, help: string) =>
    new Option(flags, `${help}; repeatable`).argParser((value, before: unknown) =>
      collect(value, Array.isArray(before) ? before : undefined),
    );
  const options = [
    repeatable("--previews <pattern>", 'Deploy each matching branch, such as "feature/*", into a fork without data'),
    new Option("--no-previews", "Turn previews off, and delete them"),
    new Option("--preview-domain <domain>", "Domain whose subdomains serve the previews, or auto for the apps domain"),
    repeatable("--preview-env <name=value>", "Set a variable of the previews, or remove it with NAME-"),
    repeatable("--preview-env-file <file>", "Set the previews' variables from a local file"),
    new Option("--preview-limit <count>", "How many previews may exist (default: 5)").argParser(parseCount),
    new Option("--preview-ttl <duration>", "How long a preview lasts after a push (default: 168h)").argParser(
      parseDurationMs,
    ),
    new Option(
      "--preview-password <user:password>",
      "Set the password of the previews, or auto for the default (default: that of the app, or else a generated one)",
    ),
    new Option("--no-preview-password", "Make the previews public, unless the app has a password"),
    repeatable("--preview-allow-egress <destination>", 'Let the previews reach HOST[:PORT] or a range, or "" for none'),
  ];
  // Safe cast: a command accepts any option, and `never` only keeps its type from being inferred.
  for (const option of options) command.addOption(option as never);
  return command;
}

const flagNames: Readonly<Record<string, string>> = {
  branches: "--previews",
  domain: "--preview-domain",
  variables: "--preview-env",
  limit: "--preview-limit",
  ttlMs: "--preview-ttl",
  password: "--preview-password",
  allowEgress: "--preview-allow-egress",
};

function passwordOf(text: string): string {
  const hashed = domainChangeOf({ password: [text] }).passwords?.["*"];
  if (!hashed) throw new UsageError("--preview-password must be USER:PASSWORD, or auto");
  return hashed;
}

/** Returns null for --no-previews, and undefined if no flag was given. */
export async function previewChangeOf(cli: Cli, parsedFlags: object): Promise<PreviewChange | null | undefined> {
  const flags: PreviewFlags = parsedFlags;
  const { previews, previewEnv: env, previewEnvFile: envFile, previewPassword: password } = flags;
  const change = {
    branches: previews === false ? undefined : previews?.flatMap((text) => text.split(",")),
    domain: flags.previewDomain,
    variables: (env ?? envFile) && (await readVariableFlags(cli, { env, envFile })),
    limit: flags.previewLimit,
    ttlMs: flags.previewTtl,
    password:
      password === false || password === "auto" ? null : password === undefined ? undefined : passwordOf(password),
    isPublic: password === "auto" ? false : undefined,
    allowEgress: flags.previewAllowEgress?.filter((destination) => destination !== ""),
  };
  const isEmpty = Object.values(change).every((value) => value === undefined);
  if (previews === false && !isEmpty) throw new UsageError("--no-previews contradicts the other flags for previews");
  if (isEmpty) return previews === false ? null : undefined;
  const [issue] = PreviewChange.safeParse(change, { reportInput: true }).error?.issues ?? [];
  if (issue === undefined) return change;
  const value = typeof issue.input === "string" ? ` ${JSON.stringify(issue.input)}` : "";
  const { message } = issue.code === "invalid_key" ? (issue.issues[0] ?? issue) : issue;
  throw new UsageError(`${flagNames[String(issue.path[0])]}${value} ${message}`);
}

export function previewLines({ items, branches }: PreviewSummary): string[] {
  if (items.length === 0) return [`no branch matches ${branches.join(" or ")} yet`];
  return items.map(({ branch, name, state, url }) => {
    if (url === undefined) return `${branch}: ${state}; its next push deploys it`;
    const hint = /^(Failed|Degraded)$/.test(state) ? `. For the cause, run: wherry source show ${name}` : "";
    return `${branch}: ${url} (${state}${hint})`;
  });
}

export const previewLoginLines = ({ login }: PreviewSummary): string[] =>
  login === undefined ? [] : [`User: ${login.user}`, `Password: ${login.password}`];
