/**
 * The tenant simulation has two users: the owner, who runs an application, and an untrusted tenant. This file checks
 * that the tenant has not changed how traffic reaches the owner's application, by inspecting the state that was sent to
 * the proxy and the kernel.
 */
import type { HttpListener } from "../../../ingress/http_state.ts";
import type { PolicyView } from "../../../policy/policy_view.ts";
import type { ProxyState } from "../../../proxy/state.ts";
import { readOwnerObject, type TenantCluster } from "./cluster.ts";
import { owner, tenantNamespace } from "./names.ts";

const ownersHosts: readonly string[] = [owner.host, owner.gatewayHost];
const ownersPorts: readonly number[] = [owner.loadBalancerPort, owner.nodePort];

/**
 * Returns the parts of the owner's state that the tenant must not be able to change. Each key names the violation to
 * report if its value changes.
 */
export async function observeOwner({ node, admin, placeholders }: TenantCluster) {
  const { state } = node.proxy;
  const { nodeIp, clusterIp, podIp } = placeholders;
  const isOwnersListener = ({ frontend, protocol }: ProxyState["listeners"][number]) => {
    const address = frontend.type === "nodePort" ? nodeIp : frontend.address;
    if (address === clusterIp) return frontend.port === owner.loadBalancerPort;
    return protocol === "TCP" && address === nodeIp && [...ownersPorts, 80, 443].includes(frontend.port);
  };
  return {
    "routes-changed": ownersHosts.map((host) => routesFor(host, state?.http?.listeners ?? [])),
    "certificate-changed": ownersHosts.map((host) =>
      state?.http?.certificates.find(({ hosts }) => hosts.includes(host)),
    ),
    "ports-changed": {
      listeners: state?.listeners.filter(isOwnersListener),
      status: (await readOwnerObject(admin, "Service")).status,
    },
    "dns-changed": state?.names?.services.filter(({ namespace }) => namespace === owner.namespace),
    "policy-changed": rulesFor(podIp, node.policies.view),
  };
}

/**
 * Returns the routes that serve `host`. Routes for wildcard hosts are included only on ports 80 and 443, because the
 * owner serves `host` there. On other ports, the tenant is allowed to have a wildcard that covers `host`.
 */
function routesFor(host: string, listeners: readonly HttpListener[]): string[] {
  return listeners
    .flatMap(({ hosts, ...listener }) => {
      const names = [80, 443].includes(listener.port) ? [host, host.replace(/^[^.]+/, "*"), ""] : [host];
      const [entry] = names.flatMap((name) => hosts.filter((each) => each.name === name));
      return entry?.routes.length ? [JSON.stringify({ ...listener, routes: entry.routes })] : [];
    })
    .sort();
}

/** Returns the nftables set elements that contain the address, and every chain and set that they refer to. */
function rulesFor(address: string, view: PolicyView | undefined): string[] {
  if (view === undefined) return [];
  const { sets, chains } = view;
  const lines = [...sets].flatMap(([name, { elements }]) =>
    [...elements]
      .filter(([key, verdict]) => key === address && verdict !== "")
      .map(([, verdict]) => `${name.replace(/\W/g, "")} -> ${verdict}`),
  );
  const visitedNames = new Set<string>();
  for (const line of lines)
    for (const [name] of line.replace(/^.*? -> /, "").matchAll(/[\w-]+/g)) {
      if (visitedNames.has(name)) continue;
      visitedNames.add(name);
      const contents = chains.get(name) ?? [...(sets.get(name)?.elements.keys() ?? [])].sort();
      lines.push(...contents.map((content) => `${name} -> ${content}`));
    }
  return lines;
}

/**
 * Returns the tenant's routes that reach the owner's pod. Their traffic comes from the node, so the owner's
 * NetworkPolicy cannot block it.
 */
export function bypassingRoutes({ node, placeholders: { nodeIp, clusterIp, podIp } }: TenantCluster): string[] {
  const reachesOwner = ({ address, port }: { address: string; port: number }) =>
    address === podIp ? port === 80 : [nodeIp, clusterIp].includes(address) && ownersPorts.includes(port);
  // Ignore routes and backends with a filter that blocks the traffic. An "answer" filter sends a fixed response, and a
  // "sources" filter restricts client IP addresses.
  return (node.proxy.state?.http?.listeners ?? [])
    .flatMap(({ hosts }) => hosts.flatMap(({ routes }) => routes))
    .filter(({ key }) => key.includes(`/${tenantNamespace}/`))
    .filter(({ filters = [] }) => !filters.some(({ type }) => type === "answer"))
    .filter(({ backends }) =>
      backends.some(
        ({ endpoints, dnsName, filters = [] }) =>
          !filters.some(({ type }) => type === "sources" || type === "answer") &&
          [...endpoints, ...(dnsName ? [{ address: dnsName.name, port: dnsName.port }] : [])].some(reachesOwner),
      ),
    )
    .map((route) => JSON.stringify(route));
}
