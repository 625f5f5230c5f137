/** Asks a running database what a plan must know about it. */

import { withinTime } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { DatabaseFacts, databaseRequest, type InstalledExtension } from "../../wherry_api/deploy/database_api.ts";
import { LoginAnswer, type LoginOutcome } from "../../wherry_api/deploy/database_logins.ts";
import type { DeployContext } from "../model/api/context.ts";
import type { Bundle } from "../model/bundle.ts";
import { continuousBackupRefusal } from "../plan/databases/continuous_backup.ts";
import type { Plan } from "../plan/facts/plan.ts";

export const inspect = async ({ api }: DeployContext, { namespace, project: app = "" }: Bundle, service: string) =>
  DatabaseFacts.parse(await api.json(databaseRequest("inspect", { namespace, app, service })));

export const olderServer = "the server's release does not offer that (run wherry upgrade)";

/** A preview may be part of a request, which has a minute. */
const extensionsTimeoutMs = 20_000;

/** Leaves out a service that does not answer in time. */
export async function readExtensions(context: DeployContext, bundle: Bundle, services: readonly string[]) {
  const found = new Map<string, readonly InstalledExtension[]>();
  for (const service of services) {
    const facts = inspect(context, bundle, service).catch(() => undefined);
    const { extensions } = (await withinTime(context.clock, extensionsTimeoutMs, facts)) ?? {};
    if (extensions !== undefined) found.set(service, extensions);
  }
  return found;
}

const loginTimeoutMs = 15_000;

/** Tries the plan's new passwords. Undefined if it has none. A database that cannot be asked is left out. */
export async function tryChangedLogins(context: DeployContext, bundle: Bundle, { changedLogins = [] }: Plan) {
  if (changedLogins.length === 0) return undefined;
  const { namespace, project: app = "" } = bundle;
  const outcomes = new Map<string, LoginOutcome>();
  for (const { service, logins } of changedLogins) {
    const request = { ...databaseRequest("login", { namespace, app, service }), body: { logins } };
    const answer = context.api.json(request).catch(() => undefined);
    const { outcome } = LoginAnswer.safeParse(await withinTime(context.clock, loginTimeoutMs, answer)).data ?? {};
    if (outcome !== undefined) outcomes.set(service, outcome);
  }
  return outcomes;
}

/** The added arguments would hide an archiver in the configuration files, and `minimal` there would stop the server. */
export async function archiverProblems(context: DeployContext, bundle: Bundle, { archived = [] }: Plan) {
  const problems: string[] = [];
  for (const service of archived) {
    const cause = await inspect(context, bundle, service).then(
      ({ walLevel, ownArchiver }) =>
        walLevel === "minimal"
          ? "it has wal_level=minimal"
          : ownArchiver && "its configuration has an archiver of its own",
      (error: unknown) => (isNotFound(error) ? olderServer : `its settings cannot be read (${describeError(error)})`),
    );
    if (cause) problems.push(continuousBackupRefusal(service, cause));
  }
  return problems;
}
