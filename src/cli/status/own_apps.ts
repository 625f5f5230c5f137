/** The part of `wherry status` that a user without rights on the nodes can see. */

import { releaseFindings } from "../../apps/judge/trial/findings.ts";
import { passwordChangeFindings } from "../../apps/model/passwords/unfinished.ts";
import { recordLabel } from "../../apps/model/record/keys.ts";
import { updateReports } from "../../apps/updates/report.ts";
import { readList, readObject } from "../../client/rest/object.ts";
import { type FindingsFor, findingsShownIn } from "../../health/diagnosis/findings/finding_places.ts";
import { sourceFindings } from "../../health/diagnosis/findings/source_findings.ts";
import { outsideForks } from "../../health/diagnosis/outside_forks.ts";
import { walFindings } from "../../health/diagnosis/storage/wal_findings.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { isForbidden, StatusError } from "../../kinds/meta/status_error.ts";
import { walStatusesOf } from "../../wherry_api/storage/continuous_backup.ts";
import { invitedApps } from "../access/own_role.ts";
import type { Cli, ClusterReader } from "../cli.ts";
import { listSourcesOrEmpty } from "../sources/source_api.ts";
import { readClosedRoutes } from "../why/closed_routes.ts";
import { appProblemsOf, appToJson, findingLines, formatApps, readApps } from "./apps.ts";
import { memorySection, readUsage, type UsageOf } from "./memory.ts";
import { recoveryLines } from "./recovery.ts";
import { updateLines } from "./updates.ts";

/** Calls `read` for all namespaces. If that is forbidden, calls it for those of the user's apps, or the session's. */
export async function inReadableNamespaces<T>(cli: Cli, read: (namespace: string | undefined) => Promise<T>) {
  const session = await cli.session();
  return Promise.all([read(undefined)]).catch(async (error: unknown) => {
    if (!isForbidden(error)) throw error;
    const invited = cli.flags.namespace === undefined ? await invitedApps(cli.session()) : [];
    const own = invited.flatMap(({ namespace, isGone }) => (isGone ? [] : namespace));
    const namespaces = own.length > 0 ? own : [session.namespace];
    return Promise.all([...new Set(namespaces)].map(read));
  });
}

/** Reports the apps that the user may read. Throws if there is no such namespace. */
export async function readOwnApps(cli: Cli, checkOptions: { readonly isFresh: boolean }) {
  const read = async (namespace?: string) => ({
    namespace,
    ...(await readNamespaceHealth(cli, namespace, checkOptions)),
  });
  const parts = await inReadableNamespaces(cli, read).catch((error: unknown) => {
    if (!(error instanceof StatusError && isForbidden(error))) throw error;
    throw new StatusError(403, "Forbidden", `${error.message}. To see the apps of your namespace, add -n NAMESPACE`);
  });
  const usageOf = await readUsage(
    cli,
    parts.map(({ namespace }) => namespace),
  );
  return reportOf(
    parts,
    usageOf,
    (await cli.session()).isInvited || parts.length > 1 ? undefined : parts[0]?.namespace,
  );
}

/** Reads the apps of a namespace, or of all but forks, and what is wrong with them. */
export async function readNamespaceHealth(
  cli: ClusterReader,
  namespace: string | undefined,
  checkOptions: { readonly isFresh: boolean },
) {
  const { api } = await cli.session();
  const [pods, services, closedRoutes, namespaces, own, records, sources] = await Promise.all([
    readList(api, podKind, namespace),
    readList(api, serviceKind, namespace),
    readClosedRoutes(cli, namespace),
    // A report on one namespace shows its apps even if it is a fork.
    namespace === undefined ? readList(api, namespaceKind, undefined).catch(() => []) : [],
    namespace && readObject(api, namespaceKind, undefined, namespace).catch(() => undefined),
    readList(api, configMapKind, namespace, { labelSelector: recordLabel }).catch(() => []),
    listSourcesOrEmpty(cli),
  ]);
  const health = await readApps(cli, { pods, services, closedRoutes, namespaces }, checkOptions, namespace);
  if (health instanceof StatusError) throw health;
  const shown = own ? [own] : namespaces;
  const continuousBackups = shown.flatMap(walStatusesOf);
  const updates = updateReports(shown, records, cli.env.clock.now());
  const found: FindingsFor<"appStatus"> = {
    ...health.found,
    passwordChanges: outsideForks(passwordChangeFindings(records), namespaces),
    releases: releaseFindings(records, namespaces, cli.env.clock.now()),
    updates: updates.flatMap(({ problems }) => problems),
    sources: sourceFindings(sources),
    continuousBackups: walFindings(shown),
  };
  return { health, found, findings: findingsShownIn("appStatus", found), updates, continuousBackups, records };
}

function reportOf(
  parts: readonly Awaited<ReturnType<typeof readNamespaceHealth>>[],
  usageOf: UsageOf,
  namespace: string | undefined,
) {
  const health = {
    apps: parts.flatMap((one) => one.health.apps),
    findings: parts.flatMap((one) => appProblemsOf(one.found)),
  };
  const releaseProblems = parts.flatMap((one) => one.found.releases);
  const updates = parts.flatMap((one) => one.updates);
  const updateProblems = parts.flatMap((one) => one.found.updates);
  const continuousBackups = parts.flatMap((one) => one.continuousBackups);
  const continuousBackupProblems = parts.flatMap((one) => one.found.continuousBackups);
  // Each part has those of all sources.
  const sourceProblems = parts[0]?.found.sources ?? [];
  const memory = memorySection(health.apps, usageOf, []);
  return {
    areAppsUp: ![...health.findings, ...releaseProblems, ...updateProblems, ...continuousBackupProblems].some(
      ({ severity }) => severity === "high",
    ),
    report: {
      namespace,
      apps: health.apps.map(appToJson),
      appProblems: health.findings,
      memory: { apps: memory.report.memory.apps },
      releaseProblems,
      sourceProblems,
      ...(updates.length > 0 && { updates }),
      ...(continuousBackups.length > 0 && { continuousBackups, continuousBackupProblems }),
    },
    lines: [
      "Nodes and data:\tnot checked, because that needs rights in the whole cluster",
      ...(namespace === undefined ? [] : [`Namespace:\t${namespace}`]),
      `Apps:\t${formatApps(health.apps)}`,
      ...findingLines([...health.findings, ...releaseProblems, ...sourceProblems]),
      ...memory.lines,
      ...updateLines(updates),
      ...findingLines(updateProblems),
      ...recoveryLines(continuousBackups),
      ...findingLines(continuousBackupProblems),
    ],
  };
}
