/** Tells a server which connections this node's pods have made, and which their limits have refused. */
import type { Informer } from "../../client/informer.ts";
import type { OperationHandlers } from "../../cluster/rpc/operation.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { formatIpv4, ipv4ToNumber } from "../../lib/ipv4.ts";
import { retentionMs } from "../../proxy/traffic/traffic_counter.ts";
import { podsByAddress } from "../access/destinations.ts";
import { type Connection, recentConnectionsOperation, refusedConnectionsOperation } from "../access/operations.ts";
import type { ServerEnv } from "../server_env.ts";

export function serveConnections(
  handlers: Pick<OperationHandlers, "handle">,
  pods: Pick<Informer<Pod>, "on" | "list">,
  { clock, readFlows, policyFirewall }: Pick<ServerEnv, "clock" | "readFlows" | "policyFirewall">,
): void {
  /** Conntrack outlasts a pod that a deploy has replaced. The node's addresses bound the size of this map. */
  const deleted = new Map<string, { readonly namespace: string | undefined; readonly atMs: number }>();
  pods.on({
    delete({ metadata: { namespace }, spec, status: { podIP } }) {
      if (podIP && !spec.hostNetwork) deleted.set(podIP, { namespace, atMs: clock.monotonicMs() });
    },
  });
  handlers.handle(recentConnectionsOperation, async ({ namespace }) => {
    const owners = new Map<number, string | undefined>();
    for (const [address, pod] of deleted)
      if (clock.monotonicMs() - pod.atMs < retentionMs) owners.set(ipv4ToNumber(address), pod.namespace);
    for (const [address, pod] of podsByAddress(pods.list())) owners.set(ipv4ToNumber(address), pod.metadata.namespace);
    const found = new Map<string, Connection>();
    for await (const batch of readFlows?.() ?? [])
      for (const flow of batch.filter(({ sourceIp }) => owners.get(sourceIp) === namespace)) {
        const address = formatIpv4(flow.destinationIp);
        const endpoint = formatIpv4(flow.replySourceIp);
        const port = `${flow.port}/${flow.isUdp ? "UDP" : "TCP"}`;
        found.set(`${address} ${port} ${endpoint}`, { address, port, endpoint });
      }
    return { items: [...found.values()] };
  });
  handlers.handle(refusedConnectionsOperation, async () => ({ items: await policyFirewall.refusals() }));
}
