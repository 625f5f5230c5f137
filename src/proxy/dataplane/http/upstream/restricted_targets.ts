import { parseBackendHost } from "../../../../ingress/backend_hosts.ts";
import type { RestrictedFrontends } from "../../../../ingress/http_state.ts";

/**
 * Detects addresses that the ingress proxy must not connect to, because the connection would bypass a pod's
 * NetworkPolicy. An example is a node port that forwards to a pod with a policy.
 *
 * Such backend addresses are normally replaced with pod IPs before the routes reach the proxy. That is not possible for
 * a DNS name, or for a host address that no Node object lists, so the proxy also checks each target.
 */
export class RestrictedTargets {
  readonly #localAddresses: () => readonly string[];
  /** The restricted targets that apply to a single IP address, as "ADDRESS:PORT". */
  #addressPorts: ReadonlySet<string> = new Set();
  #nodePorts: ReadonlySet<number> = new Set();
  #nodeAddresses: ReadonlySet<string> = new Set();

  constructor(localAddresses: () => readonly string[]) {
    this.#localAddresses = localAddresses;
  }

  configure(frontends: RestrictedFrontends | undefined): void {
    this.#addressPorts = new Set(frontends?.addressed);
    this.#nodePorts = new Set(frontends?.nodePorts);
    this.#nodeAddresses = new Set(frontends?.nodeAddresses);
  }

  has(target: string, port: number): boolean {
    if (this.#addressPorts.size === 0 && this.#nodePorts.size === 0) return false;
    const parsed = parseBackendHost(target);
    const address = parsed.type === "address" ? parsed.address : target;
    if (this.#addressPorts.has(`${address}:${port}`)) return true;
    return this.#nodePorts.has(port) && (this.#nodeAddresses.has(address) || this.#localAddresses().includes(address));
  }
}
