/**
 * Requests each node's storage report, as `wherry doctor` does. A report describes the state of restic (the backup
 * tool), of the node's storage pool, and of any volume data that the node has retained.
 */
import { useEffect, useState } from "preact/hooks";
import { isUnreachable } from "../../health/diagnosis/causes/node_causes.ts";
import type { NodeStorage } from "../../health/diagnosis/storage/node_storage_findings.ts";
import { listVolumeProtections } from "../../health/diagnosis/storage/volume_protection.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { nodeOperationPath } from "../../wherry_api/storage/node_operations.ts";
import { fetchApi } from "./api.ts";
import { linesOf } from "./live_objects.ts";

const timeoutMs = 5000;
const pollIntervalMs = 60_000;

async function readReport(node: string): Promise<NodeStorage[]> {
  const options = { method: "POST", body: "{}", signal: AbortSignal.timeout(timeoutMs) };
  for await (const line of linesOf(await fetchApi(nodeOperationPath(node, "health"), options))) {
    const { type, value } = JSON.parse(line) as { readonly type: string; readonly value: Omit<NodeStorage, "node"> };
    if (type === "result") return [{ ...value, node }];
  }
  return [];
}

/**
 * The nodes' reports, or undefined until the first poll has finished. Nodes that do not respond, or that the user may
 * not query, are omitted.
 */
export function useNodeStorage(
  nodes: readonly Observed<Node>[],
  volumes: readonly Observed<PersistentVolume>[],
  nowMs: number,
): readonly NodeStorage[] | undefined {
  const [reports, setReports] = useState<readonly NodeStorage[]>();
  const nodesWithVolumes = new Set(listVolumeProtections({ volumes }).map(({ node }) => node));
  // If any volume is replicated, query all nodes. Any node may have hosted that volume before, and may still have its
  // data.
  const isAnyReplicated = volumes.some(isReplicated);
  const nodeNames = nodes
    .filter((node) => !isUnreachable(node) && (isAnyReplicated || nodesWithVolumes.has(node.metadata.name)))
    .map(({ metadata }) => metadata.name);
  useEffect(() => {
    if (nodeNames.length === 0) return undefined;
    let isCurrent = true;
    void Promise.all(nodeNames.map((name) => readReport(name).catch(() => []))).then(
      (all) => isCurrent && setReports(all.flat()),
    );
    return () => {
      isCurrent = false;
    };
  }, [nodeNames.join(), Math.floor(nowMs / pollIntervalMs)]);
  return nodeNames.length === 0 ? [] : reports;
}
