/**
 * The addresses and ports at which the kernel forwards to pods that have a NetworkPolicy. Policies always admit the
 * node, so the ingress proxy must not connect there on behalf of a client that it has not checked. Pure.
 */
import type { RestrictedFrontends } from "../ingress/http_state.ts";
import type { EndpointAddress, Listener } from "./state.ts";

export class Frontends {
  /** By "ADDRESS:PORT", or by "PORT" for all addresses of the nodes. */
  readonly #pods = new Map<string, readonly EndpointAddress[]>();
  readonly #nodeAddresses: ReadonlySet<string>;
  readonly forProxy: RestrictedFrontends;

  constructor(listeners: readonly Listener[], nodeAddresses: readonly string[], restricted: ReadonlySet<string>) {
    this.#nodeAddresses = new Set(nodeAddresses);
    const [addressed, nodePorts]: [string[], number[]] = [[], []];
    for (const { key, protocol, frontend, endpoints, inside = endpoints, otherPorts } of listeners) {
      if (protocol !== "TCP" || otherPorts || !inside.some(({ address }) => restricted.has(address))) continue;
      if (frontend.type === "clusterIP") {
        addressed.push(`${frontend.address}:${frontend.port}`);
        this.#pods.set(`${frontend.address}:${frontend.port}`, inside);
      } else {
        nodePorts.push(frontend.port);
        // Other nodes forward a host port to other pods, or not at all.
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
