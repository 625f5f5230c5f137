/** Decides which read-only mounts are small enough for a backup. */

import { includeMountsAnnotation, isRequestedPath } from "../../../cluster/inventory/host_path_items.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { maxReadOnlyBytes } from "../../../cluster/inventory/read_only_items.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { describeError } from "../../../env/log.ts";
import { volumeSizesOperation } from "../listing/volume_sizes.ts";

const timeoutMs = 60_000;

/** Marks the others as excluded, with the reason. That is no failure, so they cannot spoil the backup of the data. */
export async function withSizeLimit(
  { nodeRpc, signal }: { readonly nodeRpc: NodeRpcClient; readonly signal: AbortSignal },
  items: readonly Item[],
): Promise<Item[]> {
  const reasons = new Map<string, string>();
  const measure = async ([node, own]: [string, Item[]]) => {
    const volumes = own.map(({ id, path, excludes }) => ({ name: id, path, excludes: [...excludes] }));
    const sizes = await nodeRpc
      .call(node, volumeSizesOperation, { volumes, upToBytes: maxReadOnlyBytes }, { signal, timeoutMs })
      .catch(describeError);
    const advice = `to save it, name it in the service's label ${includeMountsAnnotation}`;
    for (const { id } of own)
      if (typeof sizes === "string") reasons.set(id, `node ${node} could not measure it: ${sizes}`);
      else if (sizes[id] === undefined) reasons.set(id, `it is missing on node ${node}, or does not respond`);
      else if (sizes[id] > maxReadOnlyBytes)
        reasons.set(id, `it is read-only, and larger than ${maxReadOnlyBytes / 2 ** 20} MiB (${advice})`);
  };
  const limited = items.filter((item) => item.coverage.action === "save" && !isRequestedPath(item));
  await Promise.all([...Map.groupBy(limited, ({ node = "" }) => node)].map(measure));
  return items.map((item) => {
    const reason = reasons.get(item.id);
    return reason === undefined ? item : { ...item, coverage: { action: "excluded", reason } };
  });
}
