/** The checks that need the running database, or the cluster's settings. They change nothing. */
import { withinTime } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { DatabaseFacts, databaseRequest, type InstalledExtension } from "../../../wherry_api/deploy/database_api.ts";
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { type Bundle, deployCommandOf } from "../bundle.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { findFork } from "../fork/find.ts";
import type { Plan } from "../plan/plan.ts";
import { hasBackupDestination, isAdministrator } from "../rehearsal/requirements.ts";
import { continuousBackupRefusal } from "./continuous_backup.ts";

const inspect = async ({ api }: DeployContext, { namespace, project: app = "" }: Bundle, service: string) =>
  DatabaseFacts.parse(await api.json(databaseRequest("inspect", { namespace, app, service })));

const olderServer = "the server's release does not offer that (run wherry upgrade)";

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

/** Returns whether the plan has an upgrade that must be rehearsed. Throws DeployError if an upgrade cannot work. */
export async function checkUpgrades(
  context: DeployContext,
  bundle: Bundle,
  { upgrades = [] }: Plan,
  skipsRehearsal = false,
) {
  const { api } = context;
  // A fork is a copy already, and cannot be forked.
  const rehearses = upgrades.length > 0 && !skipsRehearsal && (await findFork(api, bundle.namespace)) === undefined;
  for (const { service, workload } of upgrades) {
    const refusal = (cause: string) => new DeployError({ because: `the upgrade of ${service} ${cause}` });
    const orSkip = `or upgrade untried with "${deployCommandOf(bundle)} --skip-rehearsal"`;
    if (rehearses && !(await isAdministrator(api)))
      throw refusal(`is rehearsed, and only administrators can rehearse. Ask one to deploy it, ${orSkip}`);
    if (rehearses && !(await hasBackupDestination(api)))
      throw refusal(
        `is rehearsed on a backup, and the cluster has no backup destination. Set one with "wherry backup schedule @daily --to DIRECTORY", ${orSkip}`,
      );
    // A stopped database can be upgraded too. A lack of room then only fails the copy.
    const facts = await inspect(context, bundle, service).catch((error: unknown) => {
      if (isNotFound(error)) throw refusal(`cannot run: ${olderServer}`);
    });
    // A replicated volume reports the room below its own size, which the copy does not share.
    const isReplicated = bundle.manifests.some(({ name, object }) => name === workload && hasFailoverMark(object));
    const neededBytes = (facts?.totalBytes ?? 0) * (rehearses ? 2 : 1);
    if (facts?.roomBytes !== undefined && facts.roomBytes < neededBytes && !isReplicated)
      throw refusal(
        `needs ${formatBytes(neededBytes)} for ${rehearses ? "the two copies of its rehearsal" : "a copy of its data"}, and its server has room for ${formatBytes(facts.roomBytes)}. Free some space`,
      );
  }
  return rehearses;
}
