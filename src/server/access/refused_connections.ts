/** Names the connections that the limits of apps have refused in the last hour. */
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import type { RefusedConnections } from "../../wherry_api/access/connections.ts";
import { limitsOf } from "../../wherry_api/access/limits.ts";
import { isLimitsPolicy } from "../../wherry_api/access/names.ts";
import type { AccessContext } from "./api_location.ts";
import { askNodes, cachedRead, readClusterObjects } from "./connection_survey.ts";
import { Destinations, podsByAddress } from "./destinations.ts";
import { refusedConnectionsOperation } from "./operations.ts";

/** Omits what has been allowed since. The items are newest first. */
export async function readRefusedConnections(
  context: Pick<AccessContext, "api" | "nodeRpc">,
  { namespace: only, isAdmin }: { readonly namespace: string | undefined; readonly isAdmin: boolean },
): Promise<RefusedConnections> {
  const client = context.api.admin;
  const policies = await client.list(networkPolicyKind, { ...cachedRead, ...(only && { namespace: only }) });
  const limited = policies.items
    .filter(isLimitsPolicy)
    .map((policy) => limitsOf(policy.metadata.namespace ?? "", policy))
    .filter(({ isPending }) => !isPending);
  const report: RefusedConnections = { items: [], unasked: [], isForAdmin: isAdmin };
  if (limited.length === 0) return report;
  const cluster = await readClusterObjects(client);
  const pods = podsByAddress(cluster.pods);
  const { items, unaskedFor } = await askNodes(context, cluster, refusedConnectionsOperation, {});
  for (const limits of limited) {
    const {
      namespace,
      apps: [app = namespace],
    } = limits;
    const destinations = new Destinations(limits, cluster);
    for (const { source, secondsAgo, ...connection } of items.filter((one) => one.namespace === namespace)) {
      const { metadata } = pods.get(source) ?? {};
      const from = { namespace, app, pod: metadata?.namespace === namespace ? metadata.name : undefined, secondsAgo };
      for (const { to, anonymous, command } of destinations.ofConnection(connection))
        report.items.push(isAdmin ? { ...from, to, command } : { ...from, to: anonymous });
    }
    report.unasked.push(...unaskedFor(namespace).map((node) => ({ namespace, app, node })));
  }
  report.items.sort((a, b) => a.secondsAgo - b.secondsAgo);
  return report;
}
