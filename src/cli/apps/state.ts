/** Reads the health, the addresses and the release of apps. The verdicts are those of `wherry status`. */

import { objectName } from "../../apps/compose/project/names.ts";
import { releasesKey } from "../../apps/model/record/keys.ts";
import { ignoreForbiddenOrNotFound, recordName } from "../../apps/model/record/store.ts";
import { readReleases } from "../../apps/model/releases/ledger.ts";
import { appliedReleases, parseReleases, type Release, withShownOutcome } from "../../apps/model/releases/release.ts";
import { urlsOfIngresses } from "../../apps/model/urls.ts";
import { appStateOf } from "../../health/diagnosis/app_state.ts";
import type { ClusterApp } from "../../health/diagnosis/apps.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { pauseOf } from "../../wherry_api/deploy/databases.ts";
import type { WalStatus } from "../../wherry_api/storage/continuous_backup.ts";
import type { ClusterReader } from "../cli.ts";
import { readNamespaceHealth } from "../status/own_apps.ts";
import { type App, sourceNameOf } from "./find_app.ts";
import type { Selection } from "./selection.ts";

export interface AppState extends App {
  /** A state of `wherry status`. Without services, "removed" or "not deployed". */
  readonly health: string;
  readonly workloads: readonly ClusterApp[];
  /** Those of the whole app, also if a service is selected. */
  readonly allWorkloads: readonly ClusterApp[];
  readonly urls: readonly string[];
  /** Newest first. */
  readonly releases: readonly Release[];
  readonly findings: readonly Finding[];
  readonly continuousBackups: readonly WalStatus[];
}

type Report = Awaited<ReturnType<typeof readNamespaceHealth>>;
type CheckOptions = { readonly isFresh: boolean };

function belongsTo({ id, record }: App, { kind, name, namespace, metadata }: ClusterApp): boolean {
  if (id.type === "manifests")
    return (record?.objects ?? []).some((one) => one.kind === kind && one.name === name && one.namespace === namespace);
  // A pod without a workload is the container of `run`.
  return kind !== "Pod" && namespace === id.namespace && metadata.labels?.[composeProjectLabel] === objectName(id.name);
}

const namespacesOf = ({ id, record }: App) => [id, ...(record?.objects ?? [])].flatMap((one) => one.namespace ?? []);

/** Each namespace is read once. Reading all at once is cheaper, if the user may. */
async function readReports(cli: ClusterReader, apps: readonly App[], options: CheckOptions): Promise<Report[]> {
  const namespaces = [...new Set(apps.flatMap(namespacesOf))];
  const readEach = () => Promise.all(namespaces.map((one) => readNamespaceHealth(cli, one, options)));
  if (apps.length <= 1 || cli.flags.namespace !== undefined) return readEach();
  return readNamespaceHealth(cli, undefined, options).then(
    (report) => [report],
    (error: unknown) => (isForbidden(error) ? readEach() : Promise.reject(error)),
  );
}

/** The reports lack the app's record if the user may not list the records. */
async function releasesOf(cli: ClusterReader, { id }: App, reports: readonly Report[]): Promise<Release[]> {
  const name = recordName(id);
  const listed = reports
    .flatMap(({ records }) => records)
    .find(({ metadata }) => metadata.namespace === id.namespace && metadata.name === name);
  if (listed !== undefined) return parseReleases(listed.data?.[releasesKey]);
  return (await readReleases((await cli.session()).api, id).catch(ignoreForbiddenOrNotFound)) ?? [];
}

async function stateOf(
  cli: ClusterReader,
  app: App & Partial<Selection>,
  reports: readonly Report[],
): Promise<AppState> {
  const { id, record, service } = app;
  const all = reports.flatMap(({ health }) => health.apps).filter((one) => belongsTo(app, one));
  const workloads = all.filter(({ name }) => name === (service?.workload.name ?? name));
  const releases = await releasesOf(cli, app, reports);
  const keysOf = (parts: readonly { readonly namespace?: string | undefined; readonly name: string }[]) =>
    parts.map(({ namespace, name }) => `${namespace}/${name}`);
  const subjects = [
    ...keysOf(workloads),
    ...(service === undefined ? [...keysOf([id, ...(record?.objects ?? [])]), sourceNameOf(app)] : []),
  ];
  const wasDeployed = releases.length === 0 || appliedReleases(releases).length > 0;
  return {
    id,
    record,
    workloads,
    allWorkloads: all,
    releases,
    health: workloads.length > 0 ? appStateOf(workloads) : wasDeployed ? "removed" : "not deployed",
    urls: urlsOfIngresses(workloads.flatMap(({ ingresses }) => ingresses)),
    findings: reports.flatMap(({ findings }) => findings).filter(({ about = "" }) => subjects.includes(about)),
    continuousBackups: reports
      .flatMap(({ continuousBackups }) => continuousBackups)
      .filter((one) => keysOf(workloads).includes(`${one.namespace}/${one.service}`)),
  };
}

export async function readAppStates(cli: ClusterReader, apps: readonly App[]): Promise<AppState[]> {
  const reports = await readReports(cli, apps, { isFresh: true });
  return Promise.all(apps.map((app) => stateOf(cli, app, reports)));
}

/** If a service is selected, the state is only that service's. */
export const readAppState = async (
  cli: ClusterReader,
  selection: App & Partial<Selection>,
  options = { isFresh: true },
): Promise<AppState> => stateOf(cli, selection, await readReports(cli, [selection], options));

/** Says why the app is stopped, if an upgrade or an import has paused it. */
export function pauseText({ workloads }: AppState): string | undefined {
  const database = workloads.find(pauseOf);
  const type = pauseOf(database)?.type;
  return type && `paused for the ${type} of ${database?.name}. Visitors get a 503, until it starts again by itself`;
}

export const currentRelease = ({ releases }: AppState): Release | undefined =>
  appliedReleases(releases).map(withShownOutcome)[0];

export function stateToJson(state: AppState) {
  const { id, health, urls, workloads, findings, continuousBackups } = state;
  const release = currentRelease(state);
  return {
    name: id.name,
    namespace: id.namespace,
    health,
    urls,
    source: sourceNameOf(state),
    release: release && {
      number: release.number,
      outcome: release.outcome,
      at: release.at,
      user: release.user,
    },
    services: workloads.map(({ name, status: { state: health, ready, wanted, reason } }) => ({
      name,
      health,
      ready,
      wanted,
      reason,
    })),
    problems: findings,
    ...(continuousBackups.length > 0 && { continuousBackups }),
  };
}
