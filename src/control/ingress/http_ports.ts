/**
 * The host ports that Ingresses and Gateways currently use. If a new LoadBalancer Service requests one of these ports,
 * it is given no address, because its forwarding rules would divert traffic from the ingress proxy.
 */
export class HttpPorts {
  /** Resolves when the ports have been set for the first time. */
  readonly initialized: Promise<void>;
  #ports: readonly number[] = [];
  #markInitialized: () => void = () => {};
  readonly #listeners: (() => void)[] = [];

  constructor() {
    this.initialized = new Promise((resolve) => {
      this.#markInitialized = resolve;
    });
  }

  get inUse(): readonly number[] {
    return this.#ports;
  }

  set(ports: Iterable<number>): void {
    const next = [...new Set(ports)].sort((a, b) => a - b);
    const isSame = next.join() === this.#ports.join();
    this.#ports = next;
    this.#markInitialized();
    if (!isSame) for (const listener of this.#listeners) listener();
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }
}
