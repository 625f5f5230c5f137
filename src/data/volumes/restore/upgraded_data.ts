/** Separates the data of a database's earlier major version from the storage that it has got in its upgrade. */
import type { Workload } from "../../../cluster/inventory/workloads.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { inspectPostgresData } from "./operations.ts";
import type { ChosenMember } from "./plan.ts";
import { formerConsumerOf } from "./unused_data.ts";

const timeoutMs = 60_000;

/** Storage on a node that does not answer may have links. */
async function mayHaveLinks({ live }: ChosenMember, nodeRpc: NodeRpcClient): Promise<boolean> {
  if (live?.node === undefined) return true;
  const { node, path, volume } = live;
  const storage = path === undefined ? { volume: volume?.metadata.name ?? "" } : { path };
  const answer = await nodeRpc.call(node, inspectPostgresData, storage, { timeoutMs }).catch(() => undefined);
  return answer?.hasLinks ?? true;
}

/**
 * Leaves out the new storage. Anything that both versions mount, such as an init script, puts it in one group with the
 * old data, although no pod uses the two together. If it links to a tablespace or to its log, it stays, because the
 * restore could replace files of the running version.
 */
export async function withoutUpgradedData(
  members: readonly ChosenMember[],
  liveWorkloads: readonly Workload[],
  nodeRpc: NodeRpcClient,
): Promise<ChosenMember[]> {
  const upgraded = new Set<string>();
  for (const member of members) {
    const consumer = formerConsumerOf(member, liveWorkloads);
    if (consumer?.isUpgraded && member.data !== undefined) upgraded.add(consumer.name);
  }
  const newStorage = members.filter(
    ({ saved, live }) => saved === undefined && live?.workloads.some(({ name }) => upgraded.has(name)),
  );
  for (const member of newStorage) if (await mayHaveLinks(member, nodeRpc)) return [...members];
  return members.filter((member) => !newStorage.includes(member));
}
