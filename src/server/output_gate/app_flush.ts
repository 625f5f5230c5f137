/** A server's part of a flush: finds an app's volumes, and calls their holders. See data/volumes/output_gate/. */
import { z } from "zod";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient, Operation } from "../../cluster/rpc/operation.ts";
import { flushOperation } from "../../data/volumes/output_gate/operations.ts";
import type { Clock } from "../../env/clock.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { isReplicated, replicaRecordOf, syncedClaimsOf } from "../../kinds/storage/replicated.ts";
import { type FlushRequest, maxFlushWaitMs } from "../../proxy/flushes.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";

const AppFlush = z.object({
  dataAgeMs: z.number().optional(),
  /** The volumes whose last move was no switchover, with their former holders. */
  failovers: z.array(z.object({ volume: z.string(), from: z.string() })).optional(),
});
type AppFlush = z.infer<typeof AppFlush>;

export const appFlushOperation: Operation<FlushRequest, AppFlush> = {
  name: "app-flush",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({ app: z.string().regex(/^[-a-z0-9]{1,63}\/[-\w.]{1,63}$/), waitedMs: z.number().nonnegative() }),
  result: AppFlush,
};

/** Enough to make the holder check its standby. With more, an agent could make it give up a standby that works. */
const maxWaitedMs = 5000;

/** Makes one attempt, because the proxy asks again. */
export async function flushApp(
  { client, nodeRpc, clock }: { readonly client: Client; readonly nodeRpc: NodeRpcClient; readonly clock: Clock },
  request: FlushRequest,
  signal: AbortSignal,
): Promise<AppFlush> {
  const sinceMs = clock.monotonicMs() - Math.min(request.waitedMs, maxWaitedMs);
  const volumes = await replicatedVolumesOf(client, request.app);
  const calls = [...Map.groupBy(volumes, (volume) => replicaRecordOf(volume)?.holder)].map(async ([holder, held]) => {
    const names = held.map(({ metadata }) => metadata.name);
    if (holder === undefined) throw new Error(`the record of the volume ${names[0]} is unreadable`);
    const flush = { volumes: names, waitedMs: clock.monotonicMs() - sinceMs };
    return (await nodeRpc.call(holder, flushOperation, flush, { signal, timeoutMs: maxFlushWaitMs })).dataAgeMs;
  });
  const failovers = volumes.flatMap((volume) => {
    const { holder, promotion: { kind, from = holder } = {} } = replicaRecordOf(volume) ?? {};
    return from === undefined || from === holder || kind === "switchover" ? [] : { volume: volume.metadata.name, from };
  });
  return calls.length === 0 ? {} : { dataAgeMs: Math.min(...(await Promise.all(calls))), failovers };
}

/**
 * Returns the data's age for the proxy of one node. If a volume has failed over while that node's VM was paused, its
 * proxy and its pod both go on as before. The age therefore counts only from when the node stopped that pod.
 */
export function dataAgeOn(
  nodeName: string,
  { dataAgeMs, failovers = [] }: AppFlush,
  msSinceHeld: (volume: string) => number,
): number | undefined {
  const lost = failovers.filter(({ from }) => from === nodeName);
  return dataAgeMs && Math.min(dataAgeMs, ...lost.map(({ volume }) => msSinceHeld(volume)));
}

/** Reads linearizably, because a cache could lack a volume that a new pod has already written to. */
async function replicatedVolumesOf(client: Client, app: string) {
  const [namespace = "", project] = app.split("/");
  const select = { namespace, labelSelector: `${composeProjectLabel}=${project}` };
  const [deployments, pods, claims] = await Promise.all([
    client.list(deploymentKind, select),
    client.list(podKind, select),
    client.list(persistentVolumeClaimKind, { namespace }),
  ]);
  const keys = syncedClaimsOf(deployments.items, pods.items);
  const names = claims.items.flatMap(({ metadata, spec }) =>
    spec.volumeName && keys.includes(`${namespace}/${metadata.name}`) ? spec.volumeName : [],
  );
  return (await Promise.all(names.map((name) => client.get(persistentVolumeKind, { name })))).filter(isReplicated);
}
