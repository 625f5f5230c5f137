/**
 * Finds the Service addresses and node ports that forward to restricted pods (pods selected by a NetworkPolicy). A
 * policy always admits traffic from the node, where the ingress proxy runs. The ingress proxy must therefore check the
 * client against the policy before it connects to one of these frontends.
 */
import type { RestrictedFrontends } from "../ingress/http_state.ts";
import type { EndpointAddress, Listener } from "./state.ts";

/** The frontends (Service addresses and node ports) that forward to restricted pods. */
export class Frontends {
  /** The pods behind each frontend, keyed by "ADDRESS:PORT", or by "PORT" for a node port. */
  readonly #pods = new Map<string, readonly EndpointAddress[]>();
  readonly #nodeAddresses: ReadonlySet<string>;
  /** The list of these frontends that is sent to the ingress proxy. */
  readonly forProxy: RestrictedFrontends;

  constructor(listeners: readonly Listener[], nodeAddresses: readonly string[], restrictedPodIps: ReadonlySet<string>) {
    this.#nodeAddresses = new Set(nodeAddresses);
    const [addressed, nodePorts]: [string[], number[]] = [[], []];
    for (const { key, protocol, frontend, endpoints, inside = endpoints, otherPorts } of listeners) {
      if (protocol !== "TCP" || otherPorts || !inside.some(({ address }) => restrictedPodIps.has(address))) continue;
      if (frontend.type === "clusterIP") {
        addressed.push(`${frontend.address}:${frontend.port}`);
        this.#pods.set(`${frontend.address}:${frontend.port}`, inside);
      } else {
        nodePorts.push(frontend.port);
        // Skip host ports. Unlike a node port, a host port does not lead to the same pods on every node.
        if (key.endsWith("/node")) this.#pods.set(`${frontend.port}`, inside);
      }
    }
    this.forProxy = { addressed, nodePorts, nodeAddresses: nodeAddresses.toSorted() };
  }

  /** The restricted pods that `endpoint` forwards to, or else the endpoint itself. */
  podsBehind(endpoint: EndpointAddress): readonly EndpointAddress[] {
    const { address, port } = endpoint;
    const behindNodePort = this.#nodeAddresses.has(address) ? this.#pods.get(`${port}`) : undefined;
    return this.#pods.get(`${address}:${port}`) ?? behindNodePort ?? [endpoint];
  }
}
