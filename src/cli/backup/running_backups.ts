/** Asks the cluster which of a destination's archives belong to a backup that has not finished. */

import { Client } from "../../client/client.ts";
import { connectionTransport } from "../../client/rest/connection_transport.ts";
import { findRunningBackups } from "../../data/volumes/backup/running_backups.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Cli } from "../cli.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";

const timeoutMs = 3000;

/** Returns none if the cluster does not answer, because backups must be usable without it. */
export async function runningBackupsAmong(cli: Cli, files: readonly string[]): Promise<string[]> {
  const { signal, cancel } = abortAfter(cli.env.clock, timeoutMs);
  try {
    const transport = connectionTransport((await cli.session()).api);
    const client = new Client({ ...transport, send: (call) => transport.send(call, signal) });
    return await findRunningBackups({ ...(await connectVolumeCluster(cli)), client }, files);
  } catch {
    return [];
  } finally {
    cancel();
  }
}
