import type { Disk } from "../../env/disk.ts";

/** The containers of a node carry its cluster's uid: who removes the node finds them by this file, also when the store cannot be read. */
export const clusterUidPath = (dataDir: string) => `${dataDir}/cluster-uid`;

export async function saveClusterUid(disk: Disk, dataDir: string, clusterUid: string): Promise<void> {
  const path = clusterUidPath(dataDir);
  const text = `${clusterUid}\n`;
  if ((await disk.exists(path)) && new TextDecoder().decode(await disk.readFile(path)) === text) return;
  await disk.writeFileAtomic(path, new TextEncoder().encode(text));
}
