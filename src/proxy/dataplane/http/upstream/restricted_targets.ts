import { parseBackendHost } from "../../../../ingress/backend_hosts.ts";
import type { RestrictedFrontends } from "../../../../ingress/http_state.ts";

/**
 * Detects backend addresses, such as node ports, that the kernel would forward to a pod while bypassing the pod's
 * NetworkPolicy. The control plane normally replaces such backends with the pods' own addresses. This check covers the
 * cases that the control plane cannot detect: DNS names, and host addresses that are not listed on a Node.
 */
export class RestrictedTargets {
  readonly #localAddresses: () => readonly string[];
  /** The restricted frontends that have a specific address, as "ADDRESS:PORT". */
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
