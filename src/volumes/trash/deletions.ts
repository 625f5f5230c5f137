/** What can be undeleted: joins the objects that the cluster kept with the trash of each node. */

import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { type KeptSummary, listKept, removeKept } from "./kept_objects.ts";
import { listTrash, purgeFromTrash, type TrashListing } from "./operations.ts";

export type NodeEntry = TrashListing["entries"][number] & { readonly nodeName: string };

export interface Deletion {
  readonly id: string;
  readonly kind: "namespace" | "pvc";
  readonly namespace: string;
  readonly name: string;
  /** A TrashReason. */
  readonly reason: string;
  readonly deletedAtMs: number;
  readonly expiresAtMs: number;
  /** Undefined if only data was kept. */
  readonly kept: KeptSummary | undefined;
  readonly entries: readonly NodeEntry[];
}

export interface TrashContents {
  /** Newest first. */
  readonly deletions: readonly Deletion[];
  /** The retention of each node that responded. */
  readonly retentionMs: ReadonlyMap<string, number>;
  /** The error of each node that did not. */
  readonly unreachable: ReadonlyMap<string, string>;
}

export async function listDeletions({ client, caller }: VolumeCluster, sizes = false): Promise<TrashContents> {
  const [{ summaries }, nodes] = await Promise.all([listKept(client), client.listAll(nodeKind)]);
  const retentionMs = new Map<string, number>();
  const unreachable = new Map<string, string>();
  const listings = nodes.items.map(async ({ metadata: { name: nodeName } }) => {
    try {
      const listing = await caller.call(nodeName, listTrash, { sizes });
      retentionMs.set(nodeName, listing.retentionMs);
      return listing.entries.map((entry) => ({ ...entry, nodeName }));
    } catch (error) {
      if (error instanceof StatusError && error.code === 403) throw error;
      // A node of an earlier release has no trash.
      if (error instanceof StatusError && error.code === 501) retentionMs.set(nodeName, 0);
      else unreachable.set(nodeName, describeError(error));
      return [];
    }
  });
  const entries = (await Promise.all(listings)).flat();
  const withObjects = summaries.map((kept): Deletion => {
    const { id, kind, namespace, name, deletedAtMs, claims } = kept;
    const own = entries.filter(
      (entry) =>
        entry.id === id ||
        (entry.reason === "deleted" && claims.some(({ uid }) => uid === entry.volume.spec.claimRef?.uid)),
    );
    const expiries = own.map((entry) => entry.trashedAtMs + (retentionMs.get(entry.nodeName) ?? 0));
    const expiresAtMs = Math.min(deletedAtMs + kept.retentionMs, ...expiries);
    return { id, kind, namespace, name, reason: "deleted", deletedAtMs, expiresAtMs, kept, entries: own };
  });
  const claimed = new Set(withObjects.flatMap((deletion) => deletion.entries));
  const dataOnly = entries
    .filter((entry) => !claimed.has(entry))
    .map((entry): Deletion => {
      const { id, reason, trashedAtMs, volume, nodeName } = entry;
      const { namespace = "", name = volume.metadata.name } = volume.spec.claimRef ?? {};
      const times = { deletedAtMs: trashedAtMs, expiresAtMs: trashedAtMs + (retentionMs.get(nodeName) ?? 0) };
      return { id, kind: "pvc", namespace, name, reason, ...times, kept: undefined, entries: [entry] };
    });
  const deletions = [...withObjects, ...dataOnly].sort((a, b) => b.deletedAtMs - a.deletedAtMs);
  return { deletions, retentionMs, unreachable };
}

/** Permanently removes a deletion's data, and then its objects, so that an interrupted purge can be repeated. */
export async function purgeDeletion({ client, caller }: VolumeCluster, { entries, kept }: Deletion): Promise<void> {
  for (const { nodeName, id } of entries) await caller.call(nodeName, purgeFromTrash, { id });
  if (kept !== undefined) await removeKept(client, kept.id);
}
