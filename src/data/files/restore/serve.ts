/** Serves a restore's operations on the node that has the volume. */
import type { OperationHandlers } from "../../../cluster/rpc/operation.ts";
import type { Env } from "../../../env/env.ts";
import type { WrittenFile } from "../../../wherry_api/storage/app_files.ts";
import { describeMissingMount, type MissingMount } from "../../../wherry_api/storage/missing_mount.ts";
import type { Pool } from "../../volumes/pool/pool.ts";
import { dataKindOf } from "../node/content.ts";
import { type Layers, readHead } from "../node/layers.ts";
import type { SavedSets } from "../node/saved_sets.ts";
import {
  inspectTargetsOperation,
  type LocalMount,
  type Mount,
  type PlaceRequest,
  placeFilesOperation,
  stageFilesOperation,
  type VolumeWriter,
} from "./operations.ts";

export interface RestoreEffects extends Pick<Env, "clock" | "random"> {
  readonly pool: Pick<Pool, "dataPath">;
  readonly layers: Layers;
  readonly sets: SavedSets;
  /** Waits until `sets` is loaded. */
  loadWriter(): Promise<VolumeWriter>;
  findMissingMount(path: string): Promise<MissingMount | undefined>;
}

/** Saves a volume's files as if a container had written them, because a web server may publish the volume. */
async function keep(
  { clock, random, layers, sets }: RestoreEffects,
  { scope: { namespace, app, sinceMs }, service, mount }: PlaceRequest & { readonly mount: LocalMount },
  replaced: readonly WrittenFile[],
  signal: AbortSignal,
): Promise<string> {
  const id = Buffer.from(random.bytes(6)).toString("hex");
  const nowMs = clock.now();
  const inVolume = (path: string) => (mount.subPath ? `/${mount.subPath}` : "") + path.slice(mount.mountPath.length);
  const files = [];
  for (const file of replaced) {
    const kind = dataKindOf(file.path, await readHead(layers, mount.path, inVolume(file.journalOf ?? file.path)));
    files.push({ ...file, kind, isFromStart: false, isDeclined: true });
  }
  const origin = { id, namespace, app, service, createdMs: Math.max(nowMs, sinceMs), startedMs: nowMs };
  const set = { origin: { ...origin, isReplaced: true }, stoppedMs: nowMs, savedMs: nowMs, files, gaps: [] };
  await sets.save(set, (path) => layers.open(mount.path, inVolume(path)), signal);
  const saved = sets.list().find((one) => one.origin.id === id);
  if (saved?.count === files.length) return id;
  await sets.purge([id]);
  throw new Error(`what the volume has there now cannot be saved: ${saved?.gaps[0]?.message ?? "they were dropped"}`);
}

export function serveFileRestores(handlers: OperationHandlers, effects: RestoreEffects): void {
  const { pool, loadWriter } = effects;
  const local = async (mount: Mount): Promise<LocalMount> => {
    const path = mount.path ?? pool.dataPath(mount.name ?? "");
    // Files in a bare mount point would be hidden once the disk is back.
    const missing = await effects.findMissingMount(path);
    if (missing !== undefined) throw new Error(describeMissingMount(missing));
    return { ...mount, path };
  };
  handlers.handle(inspectTargetsOperation, async ({ mount, targets }) => ({
    found: await (await loadWriter()).inspect(await local(mount), targets),
  }));
  handlers.handle(stageFilesOperation, async ({ mount, pieces }) => {
    await (await loadWriter()).stage(await local(mount), pieces);
    return {};
  });
  handlers.handle(placeFilesOperation, async (request, { signal }) => {
    const mount = await local(request.mount);
    const keepFiles = (files: readonly WrittenFile[]) => keep(effects, { ...request, mount }, files, signal);
    return (await loadWriter()).place(mount, request.units, keepFiles, signal);
  });
}
