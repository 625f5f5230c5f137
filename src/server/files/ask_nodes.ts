/** Asks every node for its containers' files at once. */
import { type ListRequest, listFilesOperation } from "../../data/files/operations.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import type { FileSet } from "../../wherry_api/storage/app_files.ts";
import type { FileListing, SilentNode } from "../../wherry_api/storage/app_files_api.ts";
import type { FilesRouteOptions } from "./access.ts";
import { cachedRead } from "./current_apps.ts";

/** A node that is not ready is asked too, because only its Docker may be down. */
const notReadyTimeoutMs = 3000;

/** For a complete list, with a new look at the running containers. */
export const freshList = { withFiles: true, maxAgeMs: 0, waitMs: 30_000, timeoutMs: 45_000 };

/** Returns the sets, the newest first. */
export async function askNodes(
  { client, nodeRpc }: Pick<FilesRouteOptions, "client" | "nodeRpc">,
  { timeoutMs, ...request }: ListRequest & { readonly timeoutMs: number },
  signal: AbortSignal,
): Promise<FileListing> {
  const sets: FileSet[] = [];
  const silentNodes: SilentNode[] = [];
  const { items: nodes } = await client.list(nodeKind, cachedRead);
  await Promise.all(
    nodes.map(async (one) => {
      const node = one.metadata.name;
      const limits = { signal, timeoutMs: isNodeReady(one) ? timeoutMs : Math.min(timeoutMs, notReadyTimeoutMs) };
      try {
        const answer = await nodeRpc.call(node, listFilesOperation, request, limits);
        sets.push(...answer.sets.map((set) => ({ ...set, node })));
      } catch (error) {
        const message = `the files on ${node} are missing, because it has not answered: ${describeError(error)}`;
        silentNodes.push({ node, isEarlierRelease: false, message });
      }
    }),
  );
  return {
    sets: sets.sort((a, b) => b.startedMs - a.startedMs),
    silentNodes: silentNodes.sort((a, b) => (a.node < b.node ? -1 : 1)),
  };
}
