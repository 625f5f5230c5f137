/** Asks the cluster which of a destination's archives belong to a backup that has not finished. */

import { Client } from "../../client/client.ts";
import { connectionTransport } from "../../client/rest/connection_transport.ts";
import { backupOwnerOf, parseBackupName } from "../../data/backup/names.ts";
import { isRunningBackup } from "../../data/backup/schedule.ts";
import { findBackupState } from "../../data/volumes/backup/schedule_objects.ts";
import { abortAfter } from "../../env/clock.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { Cli } from "../cli.ts";

const timeoutMs = 3000;

/** Returns none if the cluster does not answer, because backups must be usable without it. */
export async function runningBackupsAmong(cli: Cli, files: readonly string[]): Promise<string[]> {
  if (!files.some((name) => parseBackupName(name)?.owner)) return [];
  const { signal, cancel } = abortAfter(cli.env.clock, timeoutMs);
  try {
    const transport = connectionTransport((await cli.session()).api);
    const client = new Client({ ...transport, send: (call) => transport.send(call, signal) });
    const state = await findBackupState(client);
    const recent = files.filter((name) => isRunningBackup(name, state));
    if (recent.length === 0) return [];
    const { cluster } = backupOwnerOf((await client.get(namespaceKind, { name: "kube-system" })).metadata.uid, "", "");
    return recent.filter((name) => parseBackupName(name)?.owner?.cluster === cluster);
  } catch {
    return [];
  } finally {
    cancel();
  }
}
