/**
 * Finds the frontends (Service addresses and node ports) that forward to restricted pods, meaning pods that a
 * NetworkPolicy selects. NetworkPolicies always allow traffic from the node, so a client could bypass them through the
 * ingress proxy, which runs on the node. To prevent this, the ingress proxy checks the client against the policies
 * before it connects to one of these frontends.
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
    // `addressed` collects the frontends that have a specific address, as "ADDRESS:PORT".
    const [addressed, nodePorts]: [string[], number[]] = [[], []];
    // `inside` lists the endpoints that the node itself reaches, if they differ from `endpoints`. `otherPorts` marks a
    // catch-all listener, which has no specific port.
    for (const { key, protocol, frontend, endpoints, inside = endpoints, otherPorts } of listeners) {
      if (protocol !== "TCP" || otherPorts || !inside.some(({ address }) => restrictedPodIps.has(address))) continue;
      if (frontend.type === "clusterIP") {
        addressed.push(`${frontend.address}:${frontend.port}`);
        this.#podsByFrontend.set(`${frontend.address}:${frontend.port}`, inside);
      } else {
        nodePorts.push(frontend.port);
        // Host ports also have the frontend type "nodePort", but only a Service's node port has a key that ends in
        // "/node". Do not record the pods of a host port, because it forwards to a different pod on each node.
        if (key.endsWith("/node")) this.#podsByFrontend.set(`${frontend.port}`, inside);
      }
    }
    this.forProxy = { addressed, nodePorts, nodeAddresses: nodeAddresses.toSorted() };
  }

  /** Returns the pods behind `endpoint` if it is a restricted frontend. Otherwise returns just `endpoint`. */
  podsBehind(endpoint: EndpointAddress): readonly EndpointAddress[] {
    const { address, port } = endpoint;
    const behindNodePort = this.#nodeAddresses.has(address) ? this.#podsByFrontend.get(`${port}`) : undefined;
    return this.#podsByFrontend.get(`${address}:${port}`) ?? behindNodePort ?? [endpoint];
  }
}
