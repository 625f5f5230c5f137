/**
 * A relay is a listening socket of the userspace proxy, together with its load balancer. This file defines the relay
 * interface, and implements relays that run in the calling thread.
 */
import type { Clock } from "../../../env/clock.ts";
import { Balancer } from "../../balancer.ts";
import type { EndpointAddress, RelayOptions } from "../../state.ts";
import type { TcpSockets } from "./stream.ts";
import { type ConnectionBudget, listenTcp, type TcpListener } from "./tcp.ts";
import { listenUdp, type UdpListenerOptions } from "./udp.ts";

/** The address that a relay binds to. If the port is 0, the kernel chooses a free port. */
export interface RelayAddress extends EndpointAddress {
  /** The Service address that clients connect to, before nftables redirects them to the relay. */
  readonly frontend: EndpointAddress;
}

/** The endpoints and options for new connections. */
export interface RelayTargets {
  readonly endpoints: readonly EndpointAddress[];
  readonly affinitySeconds: number | undefined;
  readonly relayOptions: RelayOptions;
}

export interface LiveRelay {
  readonly port: number;
  /**
   * Replaces the targets, and resolves once they are in effect. Resolves to -Infinity if no endpoint was removed.
   * Otherwise, resolves to the time (monotonic, in ms) at which the relay last picked an endpoint for a connection. The
   * caller uses this time to wait for a connection that may still be on its way to a removed endpoint.
   */
  setTargets(targets: RelayTargets): Promise<number>;
  /** Stops accepting connections. Open connections continue until they close. Never throws. */
  stop(): Promise<void>;
}

export interface TcpRelays {
  open(bind: RelayAddress, targets: RelayTargets): Promise<LiveRelay>;
  /** Resets every connection, including those of stopped relays. Never throws. */
  abort(): Promise<void>;
}

/**
 * Applies the targets to the load balancer. If endpoints were removed, returns the time at which the balancer last
 * picked an endpoint. Otherwise, returns -Infinity.
 */
function configureBalancer(balancer: Balancer, { endpoints, affinitySeconds, relayOptions }: RelayTargets): number {
  balancer.usesLeastConnections = relayOptions.balance === "leastConnections";
  return balancer.setEndpoints(endpoints, affinitySeconds);
}

function balancerFor(clock: Clock, targets: RelayTargets): Balancer {
  const balancer = new Balancer({ nowMs: () => clock.monotonicMs() });
  configureBalancer(balancer, targets);
  return balancer;
}

export class LocalTcpRelays implements TcpRelays {
  readonly #dependencies: { readonly sockets: TcpSockets; readonly clock: Clock; readonly budget: ConnectionBudget };
  readonly #listening = new Set<TcpListener>();
  /** Stopped listeners that still have connections. */
  readonly #draining = new Set<TcpListener>();

  constructor(sockets: TcpSockets, clock: Clock, budget: ConnectionBudget) {
    this.#dependencies = { sockets, clock, budget };
  }

  async open(bind: RelayAddress, targets: RelayTargets): Promise<LiveRelay> {
    const balancer = balancerFor(this.#dependencies.clock, targets);
    let { relayOptions } = targets;
    const listener = await listenTcp({ ...this.#dependencies, ...bind, balancer, relayOptions: () => relayOptions });
    this.#listening.add(listener);
    return {
      port: listener.port,
      setTargets: async (next) => {
        relayOptions = next.relayOptions;
        return configureBalancer(balancer, next);
      },
      stop: async () => {
        listener.stop();
        this.#listening.delete(listener);
        this.#draining.add(listener);
        for (const old of this.#draining) if (old.connections === 0) this.#draining.delete(old);
      },
    };
  }

  async abort(): Promise<void> {
    for (const listener of [...this.#listening, ...this.#draining]) listener.abort();
  }
}

export async function openUdpRelay(
  options: Omit<UdpListenerOptions, "balancer">,
  targets: RelayTargets,
): Promise<LiveRelay> {
  const balancer = balancerFor(options.clock, targets);
  const listener = await listenUdp({ ...options, balancer });
  return {
    port: listener.port,
    setTargets: async (next) => {
      const lastPickMs = configureBalancer(balancer, next);
      listener.endpointsChanged();
      return lastPickMs;
    },
    stop: async () => listener.close(),
  };
}
