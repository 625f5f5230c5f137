/** Tells `status`, the console and a deploy which data lies outside the apps' volumes. */

import { adviseOn, copyAdvice, gapText, isInVolume, movesOf } from "../../apps/check/outside_data/advice.ts";
import { dismissedPathsOf } from "../../apps/check/outside_data/dismissed.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import { savedSettingsSecretName } from "../../apps/model/record/secret_names.ts";
import { parseSettingsSecret, settingsLabel } from "../../apps/model/settings/saved.ts";
import type { Client } from "../../client/client.ts";
import type { ListRequest } from "../../data/files/operations.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { FileSet } from "../../wherry_api/storage/app_files.ts";
import {
  type AppData,
  type ChangedService,
  type DataNotice,
  type FilesSummary,
  isWithin,
  type OutsideData,
} from "../../wherry_api/storage/app_files_api.ts";
import type { FilesRouteOptions } from "./access.ts";
import { askNodes } from "./ask_nodes.ts";
import { type CurrentApp, cachedRead } from "./current_apps.ts";

/** Merges the places that several containers of a service have. Databases come first, and then the largest. */
function dataOf(sets: readonly FileSet[], dismissed: readonly string[]): OutsideData[] {
  const copies = sets.flatMap((set) => set.places.map((place) => ({ ...place, service: set.service, set })));
  return [...Map.groupBy(copies, ({ service, path }) => `${service} ${path}`).values()]
    .map((same) => {
      const { set: _, isFromStart: __, ...largest } = same.reduce((a, b) => (b.bytes > a.bytes ? b : a));
      const expiries = same.flatMap(({ set }) => set.expiresMs ?? []);
      const isWaiting = same.some(({ set }) => set.state !== "running" && set.hasFilesToPutBack);
      return {
        ...largest,
        containers: same.length,
        count: same.reduce((sum, { count }) => sum + count, 0),
        bytes: same.reduce((sum, { bytes }) => sum + bytes, 0),
        kinds: [...new Set(same.flatMap(({ kinds }) => kinds))],
        isBesideCode: same.some((one) => one.isBesideCode),
        ...(same.some(({ parts }) => parts) && { parts: [...new Set(same.flatMap((one) => one.parts ?? one.path))] }),
        ...(same.every((one) => one.isFromStart) && { isFromStart: true }),
        ...(isWaiting && { isWaiting }),
        ...(expiries.length > 0 && { expiresMs: Math.min(...expiries) }),
        isRunning: same.some(({ set }) => set.state === "running"),
        isDismissed: dismissed.some((directory) => isWithin(largest.path, directory)),
      };
    })
    .sort((a, b) => Number(b.isDatabase) - Number(a.isDatabase) || b.bytes - a.bytes);
}

function changedServicesOf(sets: readonly FileSet[], dismissed: readonly string[]): ChangedService[] {
  const isWanted = (path: string) => !dismissed.some((directory) => isWithin(path, directory));
  const changed = sets.filter(({ hasFilesToPutBack }) => hasFilesToPutBack);
  return [...Map.groupBy(changed, ({ service }) => service)].map(([service, all]) => {
    // Another node may still have the files of an earlier container.
    const own = all.some(({ state }) => state === "running") ? all.filter(({ state }) => state === "running") : all;
    const gap = own.flatMap(({ gaps }) => gaps).find(({ isData, reason }) => isData && reason !== "time");
    const otherPaths = own
      .flatMap(({ otherPlaces = [] }) => otherPlaces.flatMap((one) => one.parts ?? one.path))
      .filter(isWanted);
    const nodes = [...new Set(own.map(({ node }) => node))];
    return { service, nodes, loss: gap && gapText(gap), otherPaths: [...new Set(otherPaths)] };
  });
}

function gapNotices({ record: { id } }: CurrentApp, sets: readonly FileSet[], code: DataNotice["code"]): DataNotice[] {
  const [gap] = sets.flatMap(({ gaps, isPutBack }) =>
    gaps.filter(({ isData, reason }) => isData && !isPutBack && reason !== "unsupported"),
  );
  if (gap === undefined) return [];
  if (code === "DataAtRisk" && (gap.reason === "size" || gap.reason === "diskPressure")) {
    const text = `${id.name} has more data outside its volumes than there is room for: ${gapText(gap)}`;
    return [{ code, paths: [], text, ...copyAdvice(id, "Copy it first, because a deploy or a stop can destroy it. ") }];
  }
  if (code === "DataAtRisk" && gap.reason === "time") {
    const text = `${id.name} may have data outside its volumes: ${gapText(gap)}`;
    return [
      {
        code,
        paths: [],
        text,
        advice: "To see how to keep it, wait a moment, and run:",
        command: appCommand("status", id),
      },
    ];
  }
  const text = `${id.name} may have data outside its volumes that is not saved: ${gapText(gap)}`;
  return [{ code, paths: [], text, advice: "For details, run:", command: appCommand("files", id) }];
}

async function describeApp(
  client: Client,
  current: CurrentApp,
  all: readonly FileSet[],
  { isFresh, forChange }: { readonly isFresh: boolean; readonly forChange: boolean },
): Promise<AppData[]> {
  const { scope, record, configMap } = current;
  const { name, namespace } = record.id;
  const services = record.services.filter(({ isRemoved }) => !isRemoved);
  const sets = all.filter(
    (set) => set.namespace === namespace && set.app === scope.app && services.some((one) => one.name === set.service),
  );
  const dismissed = dismissedPathsOf(configMap);
  const data = dataOf(sets, dismissed).filter((one) => !(one.isDismissed && isInVolume({ services }, one)));
  const { running = [], saved = [] } = Object.groupBy(dismissed.includes("/") ? [] : sets, ({ state }) => state);
  const isWanted = (set: FileSet) =>
    set.places.length === 0 || dataOf([set], dismissed).some((one) => !one.isDismissed);
  const risks = gapNotices(current, running.filter(isWanted), "DataAtRisk");
  const gaps = gapNotices(current, saved, "DataNotSaved");
  const others = isFresh ? sets.map((set) => ({ ...set, places: set.otherPlaces ?? [] })) : [];
  const otherFiles = dataOf(others, ["/"]).filter((one) => !isInVolume({ services }, one));
  const changed = forChange ? changedServicesOf(sets, dismissed) : [];
  const isLooking = forChange && sets.some((set) => set.isLooking);
  if (data.length + otherFiles.length + risks.length + gaps.length + changed.length === 0 && !isLooking) return [];
  const { items } = await client.list(secretKind, { ...cachedRead, namespace, labelSelector: settingsLabel });
  const secret = items.find(({ metadata }) => metadata.name === savedSettingsSecretName(objectName(name)));
  const { isDockerfileApp = false, directories } = parseSettingsSecret(secret) ?? {};
  const app = { name, namespace, isDockerfileApp, hasOnlySavedFiles: directories?.length === 0 };
  const isRemoved = !record.objects.some(({ kind }) => /^(Deployment|DaemonSet|Job)$/.test(kind));
  const jobs = record.objects.flatMap((one) => (one.kind === "Job" ? one.name : []));
  const oneShots = services.flatMap((one) => (jobs.includes(one.workload) ? one.name : []));
  const notices = adviseOn({ ...app, owner: record.owner, services, isRemoved, oneShots }, data);
  const stranded = data.filter((one) => one.expiresMs !== undefined && one.isBesideCode && !one.isRunning);
  const moves = movesOf({ services }, stranded);
  const details = {
    ...(otherFiles.length > 0 && { otherFiles }),
    ...(moves.length > 0 && { moves }),
    ...(forChange && { changed, isLooking }),
  };
  return [{ ...app, data, ...details, notices: [...risks, ...notices, ...gaps] }];
}

const hasSavedData = ({ state, places }: FileSet) => state === "saved" && places.length > 0;

/** Whether a container from before an app's record has left data, as before an undelete. */
export async function hasEarlierData(
  options: FilesRouteOptions,
  apps: readonly CurrentApp[],
  { maxAgeMs, waitMs }: SummaryRequest,
  signal: AbortSignal,
): Promise<boolean> {
  const scopes = apps.map(({ scope }) => ({ ...scope, sinceMs: 0 }));
  const request = { apps: scopes, withFiles: false, maxAgeMs, waitMs, timeoutMs: 2 * waitMs };
  const { sets } = await askNodes(options, request, signal);
  const isEarlier = ({ namespace, app, startedMs }: FileSet) =>
    apps.some(({ scope }) => scope.namespace === namespace && scope.app === app && startedMs < scope.sinceMs);
  return sets.filter(hasSavedData).some(isEarlier);
}

interface SummaryRequest extends Pick<ListRequest, "maxAgeMs" | "waitMs"> {
  /** Whether a deploy, a stop or a restart asks. */
  readonly forChange?: boolean | undefined;
}

/** Answers soon after `waitMs`, whatever the nodes do. */
export async function summarize(
  options: FilesRouteOptions,
  apps: readonly CurrentApp[],
  { maxAgeMs, waitMs, forChange = false }: SummaryRequest,
  signal: AbortSignal,
): Promise<FilesSummary> {
  const { client, retentionMs } = options;
  if (apps.length === 0) return { apps: [], unsupported: [], silentNodes: [], retentionMs };
  const request = { apps: apps.map(({ scope }) => scope), withFiles: false, maxAgeMs, waitMs, timeoutMs: 2 * waitMs };
  const { sets, silentNodes } = await askNodes(options, request, signal);
  const unsupported = sets.flatMap(({ node, gaps }) =>
    gaps.flatMap(({ reason, message }) => (reason === "unsupported" ? { node, message } : [])),
  );
  const details = { isFresh: maxAgeMs === 0, forChange };
  return {
    apps: (await Promise.all(apps.map((app) => describeApp(client, app, sets, details)))).flat(),
    ...(sets.some(hasSavedData) && { hasSavedData: true }),
    unsupported: [...new Map(unsupported.map((one) => [one.node, one])).values()],
    silentNodes,
    retentionMs,
  };
}
