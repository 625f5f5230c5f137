/** Finds out whether a destination would be lost together with the data that it is to protect. */

import type { Client } from "../../../../client/client.ts";
import { takeInventory } from "../../../../cluster/inventory/inventory.ts";
import type { PodFiles } from "../../../../node/host.ts";
import { readInventoryInput } from "../../groups/read_inventory.ts";

export interface DataDiskSources {
  readonly client: Client;
  readonly files: Pick<PodFiles, "fileSystemsOf">;
  readonly nodeName: string;
  readonly dataDir: string;
}

/** Whether `to` is a directory on the file system of this server's data directory, or of one of its volumes. */
export async function isOnDataDisk(
  { client, files, nodeName, dataDir }: DataDiskSources,
  to: string,
): Promise<boolean> {
  if (!to.startsWith("/")) return false;
  const { containing } = await files.fileSystemsOf(to);
  const volumes = takeInventory(await readInventoryInput(client)).filter(
    ({ node, volume, coverage }) => node === nodeName && volume !== undefined && coverage.action === "save",
  );
  for (const path of [dataDir, ...volumes.flatMap(({ path }) => path ?? [])])
    if ((await files.fileSystemsOf(path)).containing === containing) return true;
  return false;
}
