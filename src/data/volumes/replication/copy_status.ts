/** Asks nodes what they store of a replicated volume: its live data, or copies of it. */

import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { abortAfter, type Clock } from "../../../env/clock.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { type CopyStatus, copyStatusOperation } from "./operations.ts";

export interface StatusReader {
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
}

const defaultTimeoutMs = 5000;

export async function readCopyStatus(
  { nodeRpc, clock }: StatusReader,
  nodeName: string,
  volume: string,
  timeoutMs = defaultTimeoutMs,
): Promise<CopyStatus> {
  const timeout = abortAfter(clock, timeoutMs);
  try {
    return await nodeRpc.call(nodeName, copyStatusOperation, { volume }, { signal: timeout.signal });
  } catch (error) {
    if (!timeout.signal.aborted) throw error;
    throw new Error(`node ${nodeName} did not respond within ${timeoutMs / 1000} s`, { cause: error });
  } finally {
    timeout.cancel();
  }
}

/** Returns one node's status for each of the given volumes. */
export function readGroupStatus(
  reader: StatusReader,
  nodeName: string,
  volumes: readonly string[],
  timeoutMs = defaultTimeoutMs,
): Promise<CopyStatus[]> {
  return Promise.all(volumes.map((volume) => readCopyStatus(reader, nodeName, volume, timeoutMs)));
}

/** Returns the reason why a node cannot be the standby (store copies of the volumes), or undefined if it can. */
export function whyCannotBeStandby(node: string, statuses: readonly CopyStatus[] | "unreachable"): string | undefined {
  // `unsupported` is set if the node cannot use btrfs. `stranded` is set if the node still has outdated writable data
  // that it cannot convert to a snapshot.
  const [problem] =
    statuses === "unreachable"
      ? ["it does not respond, or cannot read its pool"]
      : statuses.flatMap(({ unsupported, stranded }) => unsupported ?? stranded?.reason ?? []);
  return problem && `node ${node} cannot be the standby: ${problem}`;
}

/** Queries the node, and returns why it cannot be the standby of these volumes. Undefined if it can. */
export async function queryStandbyProblem(
  reader: StatusReader,
  node: string,
  volumes: readonly string[],
): Promise<string | undefined> {
  const statuses = await readGroupStatus(reader, node, volumes).catch((error: unknown) => {
    if (isForbidden(error)) throw error;
    return "unreachable" as const;
  });
  return whyCannotBeStandby(node, statuses);
}

/** The volume's status on each node, by node name. Nodes that do not respond are left out. */
export async function readCopyStatusByNode(
  reader: StatusReader,
  nodeNames: readonly string[],
  volume: string,
  timeoutMs = defaultTimeoutMs,
): Promise<Map<string, CopyStatus>> {
  const results = await Promise.allSettled(nodeNames.map((name) => readCopyStatus(reader, name, volume, timeoutMs)));
  return new Map(
    nodeNames.flatMap((name, index) => {
      const result = results[index];
      return result?.status === "fulfilled" ? [[name, result.value] as const] : [];
    }),
  );
}
