/** The operations on a node's trash, and their handlers. */
import { z } from "zod";
import type { DiskStats } from "../../node/metrics/disk_stats.ts";
import type { Operation, OperationHandlers } from "../operations/operation.ts";
import type { NodeTrash } from "./node_trash.ts";
import { TrashEntry } from "./trash.ts";

const TrashListing = z.object({
  retentionMs: z.number(),
  entries: z.array(TrashEntry.extend({ bytes: z.number().optional() })),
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

export function serveTrash(handlers: OperationHandlers, trash: NodeTrash, diskStats: DiskStats): void {
  handlers.handle(listTrash, async ({ sizes }) => {
    const entries = await trash.list();
    const taken =
      sizes && entries.length > 0 ? await diskStats.taken(entries.map((entry) => trash.contentsOf(entry))) : undefined;
    return {
      retentionMs: trash.retentionMs,
      entries: entries.map((entry) => ({ ...entry, bytes: taken?.get(trash.contentsOf(entry)) })),
    };
  });
  handlers.handle(recoverFromTrash, ({ id, path }) => trash.recover(id, path).then(() => ({})));
  handlers.handle(purgeFromTrash, ({ id }) => trash.purge(id).then(() => ({})));
}
