/** Finds the archives whose backup has not finished. An archive is written before its volume data. */

import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { backupOwnerOf, builtInWriter, keyFileName, manifestFileName, parseBackupName } from "../../backup/names.ts";
import { isRunningBackup } from "../../backup/schedule.ts";
import type { VolumeCluster } from "../cluster.ts";
import { preflightOperation } from "./operations.ts";
import { findBackupState } from "./schedule_objects.ts";

const nodeTimeoutMs = 3000;

/** `files` are all files of a destination. */
export async function findRunningBackups(cluster: VolumeCluster, files: readonly string[]): Promise<string[]> {
  return (await Promise.all([runningScheduled(cluster, files), runningManual(cluster, files)])).flat();
}

async function runningScheduled({ client }: VolumeCluster, files: readonly string[]): Promise<string[]> {
  if (!files.some((name) => parseBackupName(name)?.owner)) return [];
  const state = await findBackupState(client);
  const recent = files.filter((name) => isRunningBackup(name, state));
  if (recent.length === 0) return [];
  const { cluster } = backupOwnerOf((await client.get(namespaceKind, { name: "kube-system" })).metadata.uid, "", "");
  return recent.filter((name) => parseBackupName(name)?.owner?.cluster === cluster);
}

/** Also finds built-in backups. The nodes are asked, because a stored mark would outlive a command that is killed. */
async function runningManual({ client, nodeRpc }: VolumeCluster, files: readonly string[]): Promise<string[]> {
  const names = new Set(files);
  const unfinished = files
    .filter(parseBackupName)
    .filter((name) => (parseBackupName(name)?.owner?.writer ?? builtInWriter) === builtInWriter)
    .filter((name) => names.has(keyFileName(name)) && !names.has(manifestFileName(name)));
  if (unfinished.length === 0) return [];
  const replies = await Promise.all(
    (await client.listAll(nodeKind)).items.map(({ metadata: { name } }) =>
      nodeRpc.call(name, preflightOperation, { images: [] }, { timeoutMs: nodeTimeoutMs }).catch(() => undefined),
    ),
  );
  return unfinished.filter((name) => replies.some((reply) => reply?.runningBackups?.includes(name)));
}
