import type { Disk } from "../../env/disk.ts";

/**
 * Returns the path of the file that holds the cluster's UID. A node's containers are labelled with this UID, so the
 * file lets `wherry uninstall` find them without reading the store.
 */
export const clusterUidPath = (dataDir: string) => `${dataDir}/cluster-uid`;

export async function saveClusterUid(disk: Disk, dataDir: string, clusterUid: string): Promise<void> {
  const path = clusterUidPath(dataDir);
  const text = `${clusterUid}\n`;
  if ((await disk.exists(path)) && new TextDecoder().decode(await disk.readFile(path)) === text) return;
  await disk.writeFileAtomic(path, new TextEncoder().encode(text));
}
