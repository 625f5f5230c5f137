/** The requests that list, recover and purge the entries in a node's trash, and the node's handlers for them. */
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import type { NodeRpcClient, Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import { abortAfter, type Clock } from "../../../env/clock.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { DiskStats } from "../../../node/metrics/disk_stats.ts";
import { parentOf } from "../paths.ts";
import { undeleteOperation } from "./marks.ts";
import type { NodeTrash } from "./node_trash.ts";
import { Replacement, TrashEntry } from "./trash.ts";

/** What a stopped container wrote outside its volumes. See data/files/DESIGN.md. */
const TrashedFiles = z.object({
  id: z.string(),
  namespace: z.string(),
  app: z.string(),
  service: z.string(),
  stoppedMs: z.number(),
  expiresMs: z.number(),
  count: z.number(),
  bytes: z.number(),
});
export type TrashedFiles = z.infer<typeof TrashedFiles>;

export interface FilesTrash {
  list(): Promise<TrashedFiles[]>;
  /** An unknown ID is no error. */
  purge(id: string): Promise<void>;
}

const TrashListing = z.object({
  retentionMs: z.number(),
  /** Always true. 0.6.0 takes a node without it for one whose trash lets replaced data expire. */
  keepsData: z.boolean().optional(),
  entries: z.array(
    TrashEntry.extend({
      bytes: z.number().optional(),
      isEmpty: z.boolean().optional(),
      disk: z.object({ sizeBytes: z.number(), availableBytes: z.number() }).optional(),
    }),
  ),
  /** They are apart from `entries`, so that no undelete takes them for volumes. */
  savedFiles: z.array(TrashedFiles).optional(),
});
export type TrashListing = z.infer<typeof TrashListing>;

export const listTrash: Operation<{ readonly sizes: boolean }, TrashListing> = {
  name: "trash-list",
  allowed: "admins",
  request: z.object({ sizes: z.boolean() }),
  result: TrashListing,
};

export const recoverFromTrash: Operation<{ readonly id: string; readonly path: string }, object> = {
  name: "trash-recover",
  allowed: "admins",
  request: z.object({ id: z.string(), path: z.string().regex(/^\/.*[^/.]$/) }),
  result: z.object({}),
};

export const purgeFromTrash: Operation<{ readonly id: string }, object> = {
  name: "trash-purge",
  allowed: "admins",
  request: z.object({ id: z.string() }),
  result: z.object({}),
};

/**
 * Makes the node look for a trash directory next to this volume's directory. Later listings include that trash
 * directory. This is needed after a reinstall, because the node then no longer knows where its trash directories are.
 */
export const locateTrash: Operation<Pick<TrashEntry, "volume">, object> = {
  name: "trash-locate",
  allowed: "admins",
  request: z.object({ volume: TrashEntry.shape.volume }),
  result: z.object({}),
};

/**
 * Tells the node that a deleted claim has been restored from a backup. The node marks that claim's trash entries, so
 * that they do not expire.
 */
export const markRestoredInTrash: Operation<{ readonly claimUid: string }, object> = {
  name: "trash-mark-restored",
  allowed: "admins",
  request: z.object({ claimUid: z.string() }),
  result: z.object({}),
};

const SwapRequest = z.object({ id: z.string(), volumeName: z.string(), group: z.string(), replacement: Replacement });

/**
 * Exchanges a trash entry with a volume's directory. The volume must already have a "hold" from `wherry undelete`: an
 * annotation that keeps pods from using it.
 */
export const swapWithTrash: Operation<z.infer<typeof SwapRequest>, object> = {
  name: "trash-swap",
  allowed: "admins",
  request: SwapRequest,
  result: z.object({}),
};

const listTimeoutMs = 5000;

/** Lists a node's trash. Throws if the node does not respond within a few seconds. */
export async function readTrashOf(
  { nodeRpc, clock }: { readonly nodeRpc: NodeRpcClient; readonly clock: Clock },
  nodeName: string,
): Promise<TrashListing["entries"]> {
  const { signal, cancel } = abortAfter(clock, listTimeoutMs);
  return (await nodeRpc.call(nodeName, listTrash, { sizes: false }, { signal }).finally(cancel)).entries;
}

export function serveTrash(
  handlers: OperationHandlers,
  trash: NodeTrash,
  {
    client,
    diskStats,
    nodeName,
    savedFiles,
  }: {
    readonly savedFiles?: FilesTrash | undefined;
    readonly client: Client;
    readonly diskStats: DiskStats;
    readonly nodeName: string;
  },
): void {
  handlers.handle(listTrash, async ({ sizes: includeSizes }) => {
    const entries = await trash.list();
    const usedBytes =
      includeSizes && entries.length > 0
        ? await diskStats.usedBytes(entries.map((entry) => trash.contentsPathOf(entry)))
        : undefined;
    const entriesWithStats = entries.map(async (entry) => ({
      ...entry,
      bytes: usedBytes?.get(trash.contentsPathOf(entry)),
      disk: includeSizes ? await diskStats.fileSystem(parentOf(entry.path)) : undefined,
      isEmpty: await trash.isEmpty(entry),
    }));
    return {
      retentionMs: trash.retentionMs,
      keepsData: true,
      entries: await Promise.all(entriesWithStats),
      savedFiles: await savedFiles?.list(),
    };
  });
  handlers.handle(recoverFromTrash, ({ id, path }) => trash.recover(id, path).then(() => ({})));
  handlers.handle(purgeFromTrash, ({ id }) => Promise.all([trash.purge(id), savedFiles?.purge(id)]).then(() => ({})));
  handlers.handle(locateTrash, ({ volume }) => trash.indexTrashOf(volume).then(() => ({})));
  handlers.handle(markRestoredInTrash, ({ claimUid }) => trash.markRestored(claimUid).then(() => ({})));
  handlers.handle(swapWithTrash, async ({ id, volumeName, ...replacementFields }) => {
    const volume = await client.get(persistentVolumeKind, { name: volumeName });
    const path = volume.spec.local?.path;
    if (path === undefined || nodeOfVolume(volume) !== nodeName || holdOf(volume)?.operation !== undeleteOperation)
      throw new StatusError(409, "Conflict", `volume ${volumeName} is not held for an undelete on node ${nodeName}`);
    await trash.swap(id, { path, volume, reason: "replaced", ...replacementFields });
    return {};
  });
}
