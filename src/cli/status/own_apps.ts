/** The part of `wherry status` that a user without rights on the nodes can see. */

import { recordLabel } from "../../apps/deploy/record/keys.ts";
import { releaseFindings } from "../../apps/deploy/trial/findings.ts";
import { updateReports } from "../../apps/deploy/updates/report.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { findObject, readList } from "../../client/rest/object.ts";
import { sourceFindings } from "../../health/diagnosis/findings/source_findings.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { isForbidden, StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { readClosedRoutes } from "../doctor/closed_routes.ts";
import { listSourcesOrEmpty } from "../sources/source_api.ts";
import { appToJson, findingLines, formatApps, readApps } from "./apps.ts";
import { updateLines } from "./updates.ts";

/** Calls `read` for all namespaces, or for the session's namespace if that is forbidden. */
export async function inReadableNamespaces<T>(cli: Cli, read: (namespace: string | undefined) => Promise<T>) {
  const { namespace } = await cli.session();
  return read(undefined).catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
    return read(namespace);
  });
}

/** Reports the apps that the user may read. Throws if there is no such namespace. */
export function readOwnApps(cli: Cli, checkOptions: { readonly isFresh: boolean }) {
  return inReadableNamespaces(cli, (namespace) => reportOf(cli, namespace, checkOptions)).catch((error: unknown) => {
    if (!(error instanceof StatusError && isForbidden(error))) throw error;
    throw new StatusError(403, "Forbidden", `${error.message}. To see the apps of your namespace, add -n NAMESPACE`);
  });
}

/** Reads the apps of a namespace, or of all but forks, and what is wrong with them. */
export async function readNamespaceHealth(
  cli: Cli,
  namespace: string | undefined,
  checkOptions: { readonly isFresh: boolean },
) {
  const { api } = await cli.session();
  const [pods, services, closedRoutes] = await Promise.all([
    readList(api, podKind, namespace),
    readList(api, serviceKind, namespace),
    readClosedRoutes(cli, namespace),
  ]);
  // A report on one namespace shows its apps even if it is a fork.
  const namespaces = namespace === undefined ? await readList(api, namespaceKind, undefined).catch(() => []) : [];
  const health = await readApps(cli, { pods, services, closedRoutes, namespaces }, checkOptions, namespace);
  if (health instanceof StatusError) throw health;
  const records = await readList(api, configMapKind, namespace, { labelSelector: recordLabel }).catch(() => []);
  const releaseProblems = releaseFindings(records, namespaces, cli.env.clock.now());
  const own =
    namespace && (await findObject(api, resourcePath(namespaceKind, undefined, namespace)).catch(() => undefined));
  const updates = updateReports(own ? [own] : namespaces, records, cli.env.clock.now());
  const updateProblems = updates.flatMap(({ problems }) => problems);
  const sourceProblems = sourceFindings(await listSourcesOrEmpty(cli));
  const findings = [...health.findings, ...releaseProblems, ...updateProblems, ...sourceProblems];
  return { health, findings, releaseProblems, updates, updateProblems, sourceProblems };
}

async function reportOf(cli: Cli, namespace: string | undefined, checkOptions: { readonly isFresh: boolean }) {
  const { health, releaseProblems, updates, updateProblems, sourceProblems } = await readNamespaceHealth(
    cli,
    namespace,
    checkOptions,
  );
  return {
    areAppsUp: ![...health.findings, ...releaseProblems, ...updateProblems].some(({ severity }) => severity === "high"),
    report: {
      namespace,
      apps: health.apps.map(appToJson),
      appProblems: health.findings,
      releaseProblems,
      sourceProblems,
      ...(updates.length > 0 && { updates }),
    },
    lines: [
      "Nodes and data:\tnot checked, because that needs rights in the whole cluster",
      ...(namespace === undefined ? [] : [`Namespace:\t${namespace}`]),
      `Apps:\t${formatApps(health.apps)}`,
      ...findingLines([...health.findings, ...releaseProblems, ...sourceProblems]),
      ...updateLines(updates),
      ...findingLines(updateProblems),
    ],
  };
}
