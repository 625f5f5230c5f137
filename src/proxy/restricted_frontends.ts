/**
 * A pod is "restricted" if a NetworkPolicy selects it. This file finds the frontends (Service addresses and node ports)
 * that forward to restricted pods.
 *
 * NetworkPolicies always allow traffic from the node, and the ingress proxy runs on the node. A client could therefore
 * bypass the policies by going through the ingress proxy. To prevent this, the proxy checks the client against the
 * policies before it connects to one of these frontends.
 */
import type { RestrictedFrontends } from "../ingress/http_state.ts";
import type { EndpointAddress, Listener } from "./state.ts";

/** The frontends (Service addresses and node ports) that forward to restricted pods. */
export class RestrictedFrontendIndex {
  /** The pods behind each frontend, keyed by "ADDRESS:PORT", or by "PORT" for a node port. */
  readonly #podsByFrontend = new Map<string, readonly EndpointAddress[]>();
  readonly #nodeAddresses: ReadonlySet<string>;
  /** The list of these frontends that is sent to the ingress proxy. */
  readonly forProxy: RestrictedFrontends;

  constructor(listeners: readonly Listener[], nodeAddresses: readonly string[], restrictedPodIps: ReadonlySet<string>) {
    this.#nodeAddresses = new Set(nodeAddresses);
    const addressesWithPorts: string[] = [];
    const nodePorts: number[] = [];
    // The ingress proxy is an in-cluster client, so it reaches a listener's in-cluster endpoints. Catch-all listeners
    // are skipped, because they have no specific port.
    for (const {
      key,
      protocol,
      frontend,
      endpoints,
      inside: inClusterEndpoints = endpoints,
      otherPorts: isCatchAll,
    } of listeners) {
      if (protocol !== "TCP" || isCatchAll || !inClusterEndpoints.some(({ address }) => restrictedPodIps.has(address)))
        continue;
      if (frontend.type === "clusterIP") {
        addressesWithPorts.push(`${frontend.address}:${frontend.port}`);
        this.#podsByFrontend.set(`${frontend.address}:${frontend.port}`, inClusterEndpoints);
      } else {
        nodePorts.push(frontend.port);
        // This frontend is either a Service's node port, whose key ends in "/node", or a host port. Record the pods
        // only for a Service's node port, because a host port forwards to a different pod on each node.
        if (key.endsWith("/node")) this.#podsByFrontend.set(`${frontend.port}`, inClusterEndpoints);
      }
    }
    this.forProxy = { addressed: addressesWithPorts, nodePorts, nodeAddresses: nodeAddresses.toSorted() };
  }

  /** Returns the pods behind `endpoint` if it is a restricted frontend. Otherwise returns just `endpoint`. */
  podsBehind(endpoint: EndpointAddress): readonly EndpointAddress[] {
    const { address, port } = endpoint;
    const behindNodePort = this.#nodeAddresses.has(address) ? this.#podsByFrontend.get(`${port}`) : undefined;
    return this.#podsByFrontend.get(`${address}:${port}`) ?? behindNodePort ?? [endpoint];
  }
}
