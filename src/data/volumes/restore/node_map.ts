/** Parses `--map-node OLD=NEW`, which restores the volumes of node OLD in a backup onto node NEW. */
import { BackupError } from "../../backup/backup_error.ts";

export type NodeMap = Readonly<Record<string, string>>;

const nodeNamePattern = "[a-z0-9](?:[-a-z0-9.]*[a-z0-9])?";
const entryPattern = new RegExp(`^(${nodeNamePattern})=(${nodeNamePattern})$`);

/**
 * Parses `--map-node`. `backupNodes` are the nodes in the backup. An unknown name is an error, because a typo would
 * send volumes to the wrong node.
 */
export function parseNodeMap(entries: readonly string[], backupNodes: readonly string[]): NodeMap {
  const map = new Map<string, string>();
  for (const entry of entries) {
    const [, from, to] = entryPattern.exec(entry) ?? [];
    if (from === undefined || to === undefined)
      throw new BackupError(`the node mapping "${entry}" is invalid: use OLD=NEW, such as server2=spare`);
    if (!backupNodes.includes(from))
      throw new BackupError(
        `the backup has no node ${from} to map. Its nodes are: ${backupNodes.join(", ") || "none"}`,
      );
    if ((map.get(from) ?? to) !== to)
      throw new BackupError(`node ${from} is mapped to both ${map.get(from)} and ${to}: choose one`);
    map.set(from, to);
  }
  return Object.fromEntries(map);
}

export const mappedNode = (map: NodeMap, node: string): string | undefined =>
  Object.hasOwn(map, node) ? map[node] : undefined;
