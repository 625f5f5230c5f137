/** Serves the operations of ../operations.ts. */
import type { OperationHandlers } from "../../../cluster/rpc/operation.ts";
import { type Clock, withinTime } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { FileSet, FilesGap, WrittenFile } from "../../../wherry_api/storage/app_files.ts";
import type { FilesTrash } from "../../volumes/trash/operations.ts";
import {
  type AppScope,
  type ListRequest,
  listFilesOperation,
  markRestoredOperation,
  readFilesDownload,
  type Selection,
} from "../operations.ts";
import { appLimit } from "./allowance.ts";
import { archiveOf } from "./archive.ts";
import type { AppContainer, AppContainers } from "./containers.ts";
import type { Layers } from "./layers.ts";
import { type KnownContainers, latestFirst } from "./lineage.ts";
import { type FoundFile, type Origin, otherPlacesOf, placesOf, returningOf } from "./records.ts";
import type { SavedSets } from "./saved_sets.ts";

export interface NodeFiles {
  readonly clock: Clock;
  readonly layers: Layers;
  readonly containers: AppContainers;
  readonly sets: SavedSets;
  readonly nodeName: string;
  readonly retentionMs: number;
}

const saveWaitMs = 60_000;

export const shortIdOf = ({ id }: Origin): string => id.slice(0, 12);
const isInScope = (origin: Origin, { namespace, app, sinceMs }: AppScope) =>
  origin.namespace === namespace && origin.app === app && origin.createdMs >= sinceMs;
const isWithinLimit = ({ bytes }: FoundFile) => bytes <= appLimit.maxQuantity;
const describeFile = ({ place, ...file }: FoundFile): WrittenFile =>
  place !== undefined && file.kind === undefined ? { ...file, isData: true } : file;

/** Whether no later container of the service can have had its files. */
export function isLastOfService(node: KnownContainers, origin: Origin): boolean {
  const [last = origin] = latestFirst(node, origin);
  return last.id === origin.id;
}

export function serveFiles(handlers: OperationHandlers, node: NodeFiles): void {
  handlers.handle(listFilesOperation, async (request) => ({ sets: await listSets(node, request) }));
  handlers.serve(readFilesDownload, (selection) => readSet(node, selection));
  handlers.handle(markRestoredOperation, async (selection) => {
    await node.containers.loaded;
    await node.sets.markRestored(savedIdOf(node, selection), selection.paths, selection.isDeclined);
    return {};
  });
}

export async function listSets(
  node: NodeFiles,
  { apps, withFiles, maxAgeMs, waitMs }: ListRequest,
): Promise<FileSet[]> {
  const { clock, containers, sets, nodeName, retentionMs } = node;
  const isAsked = (origin: Origin) => apps.some((scope) => isInScope(origin, scope));
  const unsaved = () => unsavedOf(node).filter(({ record }) => isAsked(record.origin));
  await containers.loaded;
  await withinTime(clock, waitMs, Promise.all(unsaved().map((one) => one.saving ?? containers.scan(one, maxAgeMs))));
  const headOf = (origin: Origin) => {
    const { namespace, app, service, startedMs, isReplaced } = origin;
    return { id: shortIdOf(origin), node: nodeName, namespace, app, service, startedMs, isReplaced };
  };
  const saved = sets.list().filter(({ origin }) => isAsked(origin));
  const live = unsaved();
  const result: FileSet[] = [];
  for (const set of saved) {
    const { origin, stoppedMs, savedMs, restoredCount, places, otherPlaces, gaps, isPutBack } = set;
    // It only records that the service has deleted its files.
    if (set.count + gaps.length === 0) continue;
    const files = withFiles ? (await sets.filesOf(origin.id)).map(describeFile) : undefined;
    const times = { stoppedMs, expiresMs: savedMs + retentionMs };
    result.push({
      ...headOf(origin),
      state: "saved",
      ...times,
      restoredCount,
      hasFilesToPutBack: set.hasFilesToPutBack && isLastOfService(node, origin),
      isPutBack,
      places,
      otherPlaces,
      gaps: [...gaps],
      files,
    });
  }
  for (const [index, container] of live.entries()) {
    const { record, stoppedMs, lastScan: { files: found = [] } = {} } = container;
    const gaps = liveGapsOf(container, retentionMs);
    // A deploy stops all of an app's containers, and they share its limit.
    const { namespace, app } = record.origin;
    const siblings = live.slice(0, index).filter((one) => isInScope(one.record.origin, { namespace, app, sinceMs: 0 }));
    const earlier = siblings.flatMap(({ lastScan }) => lastScan?.files ?? []);
    if (stoppedMs === undefined && retentionMs > 0) gaps.push(...(await sets.forecast(record.origin, found, earlier)));
    const isLooking = container.scanning !== undefined || (stoppedMs !== undefined && !container.lastScan);
    if (stoppedMs === undefined && !isLooking && found.length + gaps.length === 0) continue;
    const isCurrent = stoppedMs === undefined || isLastOfService(node, record.origin);
    const hasFilesToPutBack = isCurrent && returningOf(found).length > 0;
    const files = withFiles ? found.filter(isWithinLimit).map(describeFile) : undefined;
    const state = stoppedMs === undefined ? "running" : "saving";
    const places = { places: placesOf(found), otherPlaces: otherPlacesOf(found) };
    result.push({ ...headOf(record.origin), state, stoppedMs, hasFilesToPutBack, isLooking, ...places, gaps, files });
  }
  return result;
}

function liveGapsOf({ lastScan, scanning, scanner, stoppedMs }: AppContainer, retentionMs: number): FilesGap[] {
  if (stoppedMs !== undefined) return [];
  const { files = [], gaps: [...gaps] = [] } = lastScan ?? {};
  const hasData = files.some(({ place }) => place !== undefined);
  const hasNewData = scanning !== undefined && !hasData && scanner?.hasMetData === true;
  if (lastScan === undefined || hasNewData)
    gaps.push({ reason: "time", isData: hasNewData, message: "its files are still being looked at" });
  const count = files.filter((file) => !isWithinLimit(file)).length;
  const message = `files above ${formatBytes(appLimit.maxQuantity)} are neither listed nor saved. Copy them with wherry cp`;
  if (count > 0) gaps.push({ reason: "size", isData: false, count, message });
  const unsaved = "nothing is kept, because --trash-retention is 0";
  if (retentionMs === 0 && hasData)
    gaps.push({ reason: "unsupported", isData: true, isForecast: true, message: unsaved });
  return gaps;
}

/** Also lists the containers that are being saved, because a purge often follows a removal at once. */
export function filesTrashOf(node: NodeFiles): FilesTrash {
  const { containers, sets, retentionMs } = node;
  return {
    async list() {
      await containers.loaded;
      const saving = unsavedOf(node).flatMap(({ record: { origin }, stoppedMs }) =>
        stoppedMs === undefined ? [] : [{ origin, stoppedMs, savedMs: stoppedMs, count: 0, bytes: 0 }],
      );
      return [...sets.list(), ...saving].map(({ origin, stoppedMs, savedMs, count, bytes }) => {
        const { namespace, app, service } = origin;
        return {
          id: shortIdOf(origin),
          namespace,
          app,
          service,
          stoppedMs,
          expiresMs: savedMs + retentionMs,
          count,
          bytes,
        };
      });
    },
    async purge(id) {
      await waitUntilSaved(node, id);
      const set = sets.list().find(({ origin }) => shortIdOf(origin) === id);
      if (set !== undefined) await sets.purge([set.origin.id]);
    },
  };
}

const unsavedOf = ({ containers, sets }: NodeFiles) =>
  containers.unsaved().filter(({ record }) => !sets.has(record.origin.id));

async function waitUntilSaved(node: NodeFiles, id: string): Promise<void> {
  const saving = unsavedOf(node).find(({ record }) => shortIdOf(record.origin) === id)?.saving;
  if (
    saving === undefined ||
    (await withinTime(
      node.clock,
      saveWaitMs,
      saving.then(() => true),
    ))
  )
    return;
  throw new StatusError(409, "Conflict", `the files of the container ${id} are still being saved: try again later`);
}

function savedIdOf({ sets, nodeName }: NodeFiles, { scope, id }: Selection): string {
  const set = sets.list().find(({ origin }) => shortIdOf(origin) === id && isInScope(origin, scope));
  if (set !== undefined) return set.origin.id;
  throw new StatusError(
    404,
    "NotFound",
    `${nodeName} has no saved files of the container ${id}: they may have expired`,
  );
}

export async function readSet(node: NodeFiles, selection: Selection): Promise<AsyncIterable<Uint8Array>> {
  const { containers, layers, sets } = node;
  const paths = selection.paths && new Set(selection.paths);
  const isChosen = (file: FoundFile) => isWithinLimit(file) && (paths?.has(file.path) ?? true);
  await containers.loaded;
  const live = containers
    .unsaved()
    .find(({ record: { origin } }) => shortIdOf(origin) === selection.id && isInScope(origin, selection.scope));
  if (live !== undefined && live.saving === undefined) {
    await containers.scan(live, 0);
    const files = live.lastScan?.files.filter(isChosen) ?? [];
    return archiveOf(files, ({ path }) => layers.open(live.record.overlay?.directory ?? "", path));
  }
  await waitUntilSaved(node, selection.id);
  const files = await sets.filesOf(savedIdOf(node, selection));
  return archiveOf(files.filter(isChosen), ({ digest = "" }) => sets.open(digest));
}
