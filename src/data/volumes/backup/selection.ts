/** Decides what a built-in backup leaves out. */

import { backupStatusOfItem, type ItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import type { BackupCoverage, Item } from "../../../cluster/inventory/item.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { isSameDestination } from "../../backup/schedule.ts";
import { preflightOperation, type RoomResult } from "./operations.ts";

interface SelectionOptions {
  readonly nodeRpc: NodeRpcClient;
  readonly signal: AbortSignal;
  /** The server that has the directory `target.to`. */
  readonly node: string;
  readonly target: { readonly to: string };
  readonly statuses: ItemStatuses;
}

const measureTimeoutMs = 10 * 60_000;

const isSaved = ({ coverage }: Item) => coverage.action === "save";
const excluded = (item: Item, reason: string): Item => ({ ...item, coverage: { action: "excluded", reason } });

/** Returns all items. Those that the backup must not save have another coverage. */
export async function selectBuiltInItems(options: SelectionOptions, all: readonly Item[]): Promise<Item[]> {
  const { nodeRpc, signal, node, target, statuses } = options;
  const items = all.map((item) => {
    // A dump is invalid while its pod does not run, which must not fail a backup that runs no dumps.
    const isInvalidDump = item.kind === "dump" && item.coverage.action === "invalid";
    const reason = isSaved(item) || isInvalidDump ? whyNeverSaved(item, node) : undefined;
    return reason === undefined ? item : excluded(item, reason);
  });
  const measured = items.filter(isSaved).map(({ id, path, volume, image, excludes }) => ({
    id,
    path,
    volume: volume?.metadata.name,
    imageId: image?.id,
    excludes: [...excludes],
  }));
  const request = { images: [], room: { to: target.to, items: measured } };
  const { room } = await nodeRpc.call(node, preflightOperation, request, { signal, timeoutMs: measureTimeoutMs });
  if (room === undefined) throw new BackupError(`node ${node} runs a release without built-in backups`);
  // Changes that have not fitted last time would fill the disk again, so a failed item counts as new.
  const isStored = (item: Item) => {
    const { lastGood, lastAttempt } = backupStatusOfItem(item, statuses) ?? {};
    return lastAttempt?.result !== "failed" && isSameDestination(lastGood?.to ?? "", target.to);
  };
  return withinRoom(items, room, isStored);
}

function whyNeverSaved({ kind, node, image }: Item, server: string): string | undefined {
  if (kind === "dump") return "built-in backups run no dumps";
  if (image?.details?.digest !== undefined || image?.details?.origin === "public") return "a registry has it";
  return node === server ? undefined : `built-in backups cover only the data on ${server}`;
}

/**
 * Leaves out what does not fit: images before data, and the largest first. A group stays or goes as a whole. An item
 * that `isStored` needs no free space of its own size, because only its changes are written.
 */
export function withinRoom(all: readonly Item[], room: RoomResult, isStored: (item: Item) => boolean): Item[] {
  const items = all.map((item) =>
    room.elsewhere.includes(item.id)
      ? excluded(item, "built-in backups save no bind mounts on other file systems")
      : item,
  );
  const sizeOf = (members: readonly Item[]) => members.reduce((sum, { id }) => sum + (room.sizes[id] ?? 0), 0);
  const isImage = (members: readonly Item[]) => members[0]?.kind === "image";
  const groups = [...Map.groupBy(items.filter(isSaved), ({ group }) => group).values()];
  groups.sort((a, b) => Number(isImage(a)) - Number(isImage(b)) || sizeOf(a) - sizeOf(b));
  let quotaBytes = room.quotaBytes;
  let writableBytes = room.writableBytes;
  const leftOut = new Map<Item, BackupCoverage>();
  for (const members of groups) {
    const bytes = sizeOf(members);
    const newBytes = sizeOf(members.filter((item) => !isStored(item)));
    if (bytes <= quotaBytes && newBytes <= writableBytes) {
      quotaBytes -= bytes;
      writableBytes -= newBytes;
      continue;
    }
    const place =
      bytes > quotaBytes ? "the quarter of the disk that built-in backups may take" : "the disk's free space";
    const reason = `its ${formatBytes(bytes)} do not fit in ${place}. Schedule backups to another destination`;
    // "invalid" fails the item, so that the backup counts as incomplete. An image can be built again.
    for (const item of members) leftOut.set(item, { action: isImage(members) ? "excluded" : "invalid", reason });
  }
  return items.map((item) => ({ ...item, coverage: leftOut.get(item) ?? item.coverage }));
}
