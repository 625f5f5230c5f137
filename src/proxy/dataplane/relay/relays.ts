/**
 * Private sockets with their load balancers: the data plane's interface to them, and the implementation that runs in
 * the calling thread.
 */
import type { Clock } from "../../../env/clock.ts";
import { Balancer } from "../../balancer.ts";
import type { EndpointAddress, RelayOptions } from "../../state.ts";
import type { TcpSockets } from "./stream.ts";
import { type ConnectionBudget, listenTcp, type TcpListener } from "./tcp.ts";
import { listenUdp, type UdpListenerOptions } from "./udp.ts";

/** Where a private socket is bound; port 0: the kernel's choice. */
export interface RelayAddress extends EndpointAddress {
  /** Where its clients call. */
  readonly frontend: EndpointAddress;
}

/** Whom new connections are led to, and how. */
export interface RelayTargets {
  readonly endpoints: readonly EndpointAddress[];
  readonly affinitySeconds: number | undefined;
  readonly asked: RelayOptions;
}

export interface LiveRelay {
  readonly port: number;
  /** Resolves once that holds, with the moment at which an endpoint that left was chosen last: minus infinity when none left. */
  setTargets(targets: RelayTargets): Promise<number>;
  /** Takes nobody new. Connections go on until they end by themselves. Never rejects. */
  stop(): Promise<void>;
}

export interface TcpRelays {
  open(bind: RelayAddress, targets: RelayTargets): Promise<LiveRelay>;
  /** Cuts every connection, also of relays that have stopped. Never rejects. */
  abort(): Promise<void>;
}

function steer(balancer: Balancer, { endpoints, affinitySeconds, asked }: RelayTargets): number {
  balancer.prefersIdle = asked.balance === "leastConnections";
  return balancer.replace(endpoints, affinitySeconds);
}

function balancerFor(clock: Clock, targets: RelayTargets): Balancer {
  const balancer = new Balancer({ nowMs: () => clock.monotonicMs() });
  steer(balancer, targets);
  return balancer;
}

export class LocalTcpRelays implements TcpRelays {
  readonly #with: { readonly sockets: TcpSockets; readonly clock: Clock; readonly budget: ConnectionBudget };
  readonly #listening = new Set<TcpListener>();
  /** Stopped, but with connections. */
  readonly #draining = new Set<TcpListener>();

  constructor(sockets: TcpSockets, clock: Clock, budget: ConnectionBudget) {
    this.#with = { sockets, clock, budget };
  }

  async open(bind: RelayAddress, targets: RelayTargets): Promise<LiveRelay> {
    const balancer = balancerFor(this.#with.clock, targets);
    let { asked } = targets;
    const listener = await listenTcp({ ...this.#with, ...bind, balancer, asked: () => asked });
    this.#listening.add(listener);
    return {
      port: listener.port,
      setTargets: async (next) => {
        asked = next.asked;
        return steer(balancer, next);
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
      const chosenMs = steer(balancer, next);
      listener.endpointsChanged();
      return chosenMs;
    },
    stop: async () => listener.close(),
  };
}
