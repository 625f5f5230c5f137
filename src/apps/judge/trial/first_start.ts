/** Advises the owner of a generated app, or of one with --with, that has never run. */

import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { readSettings } from "../../model/settings/saved.ts";
import type { ConversionSettings } from "../../model/settings/schema.ts";
import type { RolloutIssue } from "./rules.ts";

/** The errors by which Node.js, Python, PHP and Java reject code that was written for another version. */
const versionError =
  /SyntaxError|ImportError|ERR_REQUIRE_ESM|ERR_OSSL_EVP_UNSUPPORTED|NODE_MODULE_VERSION|Parse error|requires? (a )?(PHP|Node|Python)\b|UnsupportedClassVersionError|InaccessibleObjectException|module '\w+' has no attribute|No module named '(distutils|imp|cgi|pkg_resources)'/i;

/** Returns one more line for the failure, if the log asks for a flag, or suggests another version of the language. */
export async function firstStartAdvice(
  context: DeployContext,
  id: DeploymentId | undefined,
  { fallback }: Pick<Trial, "fallback">,
  { code, object }: RolloutIssue,
  logLines?: readonly string[],
): Promise<string> {
  if (id === undefined || fallback !== undefined || !/^(web$|release)/.test(object.name)) return "";
  // An error here must not take the place of the deploy's own.
  const settings = await readSettings(context.api, id).catch(() => undefined);
  if (settings === undefined || (settings.detected ?? settings.databases) === undefined) return "";
  const hasExited = code === "Crash" || code === "JobFailed";
  const log = (logLines ?? (await lastLogLines(context, object, {}))).join("\n");
  const { detected } = settings;
  const versionAdvice = hasExited && versionError.test(log) && detected?.versionAdvice;
  const advice = tlsAdvice(log, settings) ?? (detected && (databaseAdvice(log, settings) ?? versionAdvice));
  return advice ? `\n${advice}` : "";
}

/** Explains the errors of Go's lib/pq. */
export function tlsAdvice(log: string, { variables = {}, databases = {} }: ConversionSettings) {
  if (variables.DATABASE_URL || (databases.postgres ?? databases.pgvector) === undefined) return undefined;
  if (log.includes("SSL is not enabled on the server"))
    return "The database of --with has no TLS. If the app uses no other PostgreSQL server, add -e PGSSLMODE=disable";
  return log.includes("disable?")
    ? "DATABASE_URL already ends in ?sslmode=disable. Have the app use it as it is, or append parameters with &"
    : undefined;
}

export function databaseAdvice(log: string, { variables = {}, databases = {} }: ConversionSettings) {
  const hasServer = Object.keys(databases).some((name) => name !== "redis");
  const needsServer = /\bDATABASE_URL\b|(localhost|127\.0\.0\.1):(5432|3306)\b/i.test(log);
  if (needsServer && !hasServer && !variables.DATABASE_URL)
    return "DATABASE_URL is not set. Add a database with --with postgres or --with mariadb, or set it with -e";
  const create = "The database lacks a table. Give the command that creates the tables with --release-command";
  if (log.includes("no such table"))
    return `${create}. That reaches an SQLite file only in a volume: add --volume /data, and have the app keep the file there`;
  return /relation "[^"]+" does not exist|Table '[^']+' doesn't exist/.test(log) ? create : undefined;
}
