/** Checks the directory of a schedule on a single server, before the schedule replaces backups that work. */

import { BackupError } from "../../data/backup/backup_error.ts";
import { preflightOperation } from "../../data/volumes/backup/operations.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import type { Cli } from "../cli.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";

const timeoutMs = 30_000;

/** Throws if the server lacks the directory. The server is asked, because the CLI may run on another host. */
export async function checkScheduleDirectory(cli: Cli, to: string): Promise<void> {
  const server = await findServerWithout(cli, to).catch(async (error: unknown) => {
    await cli.warn(`warning: cannot check that the server has the directory ${to}: ${describeError(error)}`);
    return undefined;
  });
  if (server === undefined) return;
  throw new BackupError(
    `nothing was changed, because the directory ${to} does not exist on the server ${server}. Mount the backup disk there, or create the directory, and run this command again`,
  );
}

async function findServerWithout(cli: Cli, path: string): Promise<string | undefined> {
  const { client, nodeRpc } = await connectVolumeCluster(cli);
  const { items: servers } = await client.listAll(nodeKind, { labelSelector: controlPlaneLabel });
  const [server] = servers;
  if (server === undefined || servers.length > 1) return undefined;
  const { name } = server.metadata;
  const { hasFile } = await nodeRpc.call(name, preflightOperation, { images: [], file: path }, { timeoutMs });
  return hasFile ? undefined : name;
}
