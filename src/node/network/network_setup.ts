/** Sets up the node's pod network, at startup and again after every Docker restart. */
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { NodeNetworkConfig, PodNetwork } from "./pod_network_link.ts";

export interface NetworkSetupOptions extends NodeNetworkConfig {
  readonly podNetwork: Pick<PodNetwork, "prepareNode">;
  readonly clock: Clock;
  readonly log: Log;
  /** Called when `problem` may have changed. */
  onProblemChanged(): void;
}

const retryMs = 1000;

export class NetworkSetup {
  readonly #options: NetworkSetupOptions;
  #problem: string | undefined = "container runtime network not ready: the pod network is being set up";
  #ready: Promise<void> = Promise.resolve();

  constructor(options: NetworkSetupOptions) {
    this.#options = options;
  }

  /** Why the network is not ready, for the Node's Ready condition. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Resolves when the latest setup has succeeded or was aborted. */
  get ready(): Promise<void> {
    return this.#ready;
  }

  /**
   * Sets up the network once any earlier setup has finished. Retries until the setup succeeds or `signal` is aborted.
   */
  start(signal: AbortSignal): void {
    this.#ready = this.#setUp(this.#ready, signal);
  }

  async #setUp(previous: Promise<void>, signal: AbortSignal): Promise<void> {
    const { podNetwork, podCidr, clusterCidr, serviceCidr, mtu, clock, log, onProblemChanged } = this.#options;
    const config = { podCidr, clusterCidr, serviceCidr, ...(mtu === undefined ? {} : { mtu }) };
    await previous;
    while (!signal.aborted) {
      try {
        await podNetwork.prepareNode(config);
        this.#problem = undefined;
        onProblemChanged();
        return;
      } catch (error) {
        const text = describeError(error);
        const problem = `container runtime network not ready: ${text}`;
        if (problem !== this.#problem) log.warn("cannot set up the pod network; retrying", { error: text });
        this.#problem = problem;
        onProblemChanged();
        await sleep(clock, retryMs, signal);
      }
    }
  }
}
