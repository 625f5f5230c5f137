/** Keeps a node that has joined at a public address NotReady until WireGuard works. See ../DESIGN.md. */
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import { expectsPodTraffic } from "../../wherry_api/node/pod_network.ts";
import { wireguardAdvice } from "../../wherry_api/node/wireguard.ts";
import type { NodeRoute, PodNetwork } from "./pod_network_link.ts";

/** What a node that has joined at a public address, with `--pod-network auto`, keeps on its disk. */
export interface PublicJoin {
  /** True until `markEstablished` is called, also across restarts. */
  readonly isPending: boolean;
  markEstablished(): Promise<void>;
}

export interface HandshakeGateOptions {
  readonly podNetwork: Pick<PodNetwork, "checkPaths" | "handshakenPeers">;
  readonly clock: Clock;
  readonly log: Log;
  readonly publicJoin?: PublicJoin | undefined;
  /** Called when `problem` has changed. */
  onProblemChanged(): void;
  /** Called once, if the handshake has not succeeded within the time that it should take. */
  onOverdue(): void;
}

const retryMs = 1000;
const overdueAfterMs = 30_000;

export class HandshakeGate {
  readonly #options: HandshakeGateOptions;
  #problem: string | undefined;

  constructor(options: HandshakeGateOptions) {
    this.#options = options;
    if (options.publicJoin?.isPending)
      this.#problem = "the pod network is not ready: the other nodes are not known yet";
  }

  /** Why the node must get no pods, for its Ready condition. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Runs until the handshakes have succeeded, or `signal` is aborted. Never throws. */
  async run(
    nodes: () => readonly Observed<Node>[],
    routes: () => readonly NodeRoute[],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, log, publicJoin, onProblemChanged, onOverdue } = this.#options;
    if (!publicJoin?.isPending) return;
    const overdue = clock.schedule(overdueAfterMs, () => {
      log.warn("this node gets no pods yet", { problem: this.#problem });
      onOverdue();
    });
    while (!signal.aborted) {
      const problem = await this.#findProblem(nodes(), routes());
      if (problem === undefined)
        await publicJoin.markEstablished().catch((error: unknown) => {
          log.warn("cannot record the handshake, so the next start waits for one", { error: describeError(error) });
        });
      if (problem !== this.#problem) {
        this.#problem = problem;
        onProblemChanged();
      }
      if (problem === undefined) break;
      await sleep(clock, retryMs, signal);
    }
    overdue.cancel();
  }

  /**
   * A node that is down is not waited for, because the new one may be its replacement. If all are down, one handshake
   * is still needed, because a restart of their Docker would otherwise pass for a success.
   */
  async #findProblem(nodes: readonly Observed<Node>[], routes: readonly NodeRoute[]): Promise<string | undefined> {
    const { podNetwork } = this.#options;
    const expected = nodes.filter(expectsPodTraffic).map(({ metadata }) => metadata.name);
    const publicPairs = routes.filter(({ isPublicPair }) => isPublicPair);
    if (publicPairs.length === 0) return undefined;
    // WireGuard starts a handshake only when it has a packet to send.
    const paths = await podNetwork.checkPaths();
    const keys = await podNetwork.handshakenPeers();
    const pending = publicPairs.filter(({ publicKey }) => publicKey === undefined || !keys.has(publicKey));
    const hasAnyHandshake = pending.length < publicPairs.length;
    const silent = hasAnyHandshake ? pending.filter(({ nodeName }) => expected.includes(nodeName)) : pending;
    if (silent.length === 0) return undefined;
    const names = silent.map(({ nodeName, via }) => `${nodeName} (${via})`).join(", ");
    const error = paths.find((path) => silent.some(({ nodeName }) => nodeName === path.node))?.error ?? "";
    const advice = error.includes(wireguardAdvice) ? error : [error, wireguardAdvice].filter(Boolean).join(". ");
    return `the pod network is not ready: no WireGuard handshake with ${names} has succeeded. ${advice}`;
  }
}
