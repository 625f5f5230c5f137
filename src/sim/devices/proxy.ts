import { type Clock, sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import type { EndpointAddress, Listener, ProxyLink, ProxyState } from "../../proxy/state.ts";

/** A fake proxy process. It keeps the last state that it was sent, even if the control plane stops. */
export class SimulatedProxy implements ProxyLink {
  readonly #clock: Clock;
  readonly #random: Random;
  #roundRobinIndex = 0;
  /** The number of states applied so far. */
  applyCount = 0;
  state: ProxyState | undefined;
  /** Fault injection: if true, every call fails. */
  isUnreachable = false;

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  async apply(state: ProxyState): Promise<void> {
    await sleep(this.#clock, 1 + this.#random.fraction() * 4);
    if (this.isUnreachable) throw new Error("Cannot reach the simulated proxy: connection refused");
    this.state = state;
    this.applyCount++;
  }

  close(): void {}

  listener(address: string, port: number, protocol: "TCP" | "UDP" = "TCP"): Listener | undefined {
    return this.state?.listeners.find(
      ({ frontend, protocol: listenerProtocol }) =>
        frontend.type === "clusterIP" &&
        frontend.address === address &&
        frontend.port === port &&
        listenerProtocol === protocol,
    );
  }

  /** The endpoint that the next connection to a ClusterIP would reach. Undefined if it would be refused. */
  pickNextEndpoint(address: string, port: number, protocol: "TCP" | "UDP" = "TCP"): EndpointAddress | undefined {
    const endpoints = this.listener(address, port, protocol)?.endpoints ?? [];
    return endpoints[this.#roundRobinIndex++ % endpoints.length];
  }
}
