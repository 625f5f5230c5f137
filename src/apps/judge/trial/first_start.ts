/** Advises the owner of a generated app that has never run. */
import type { DeployContext } from "../../model/api/context.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { readSettings } from "../../model/settings/saved.ts";
import type { ConversionSettings } from "../../model/settings/schema.ts";
import type { RolloutIssue } from "./rules.ts";

/** Returns one more line for the failure: the flag that the log asks for, or else the version that Wherry chose. */
export async function firstStartAdvice(
  { api }: Pick<DeployContext, "api">,
  id: DeploymentId | undefined,
  { fallback }: Pick<Trial, "fallback">,
  { code, object }: RolloutIssue,
  logLines: readonly string[] = [],
): Promise<string> {
  if (id === undefined || fallback !== undefined || !/^(web$|release)/.test(object.name)) return "";
  // An error here must not take the place of the deploy's own.
  const settings = await readSettings(api, id).catch(() => undefined);
  if (settings?.detected === undefined) return "";
  const hasExited = code === "Crash" || code === "JobFailed";
  const advice = databaseAdvice(logLines.join("\n"), settings) ?? (hasExited && settings.detected.versionAdvice);
  return advice ? `\n${advice}` : "";
}

export function databaseAdvice(log: string, { variables = {}, databases = {} }: ConversionSettings) {
  const hasServer = Object.keys(databases).some((name) => name !== "redis");
  if (/\bDATABASE_URL\b/.test(log) && !hasServer && !variables.DATABASE_URL)
    return "DATABASE_URL is not set. Add a database with --with postgres or --with mariadb, or set it with -e";
  const create = "The database lacks a table. Give the command that creates the tables with --release-command";
  if (log.includes("no such table"))
    return `${create}. That reaches an SQLite file only in a volume: add --volume /data, and have the app keep the file there`;
  return /relation "[^"]+" does not exist|Table '[^']+' doesn't exist/.test(log) ? create : undefined;
}
