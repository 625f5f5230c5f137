/** What a node does before its components stop, and what it undoes at its next start. See DESIGN.md. */
import type { Client } from "../../client/client.ts";
import type { Informer } from "../../client/informer.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { isMovableComposePod } from "../../data/volumes/groups/volume_pods.ts";
import type { VolumeShutdown } from "../../data/volumes/replication/shutdown.ts";
import { abortAfter, type Clock, sleep, withinTime } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { shutdownAnnotation } from "../../kinds/storage/replicated.ts";
import type { ProxyLink } from "../../proxy/state.ts";
import { maxHoldMs } from "../../wherry_api/networking/holds.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { drainOperation } from "./drain.ts";

export interface NodeShutdownOptions {
  readonly nodeName: string;
  /** The server that runs this node's drain. */
  readonly serverName: string;
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly volumes: VolumeShutdown;
  readonly pods: Informer<Pod>;
  readonly proxy: ProxyLink | undefined;
  readonly hasOtherServers: () => boolean;
  readonly isHostShuttingDown?: () => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Log;
}

/** From SIGTERM. The components then have 15 s to stop, and systemd kills the process after 90 s. */
const limitsMs = { move: 60_000, all: 70_000 };
const lastRoundMs = limitsMs.all - limitsMs.move;

export class NodeShutdown {
  readonly #options: NodeShutdownOptions;
  readonly #lifecycle: Lifecycle;

  constructor(options: NodeShutdownOptions, lifecycle: Lifecycle) {
    this.#options = options;
    this.#lifecycle = lifecycle;
    lifecycle.beforeStop(() => withinTime(options.clock, limitsMs.all, this.#prepare()));
    void this.#uncordon();
  }

  /** Returns the UIDs of the pods that a drain would move, or none if no server says so in time. */
  async podsToDrain(): Promise<readonly string[]> {
    const { nodeRpc, serverName, nodeName: node } = this.#options;
    if (!this.#mayNeedDrain()) return [];
    const call = nodeRpc.call(serverName, drainOperation, { node, isDryRun: true }, { timeoutMs: 1000 });
    return (await call.catch(() => undefined))?.pods ?? [];
  }

  #mayNeedDrain(): boolean {
    const { volumes, pods, hasOtherServers } = this.#options;
    return hasOtherServers() && (volumes.hasFailoverData() || pods.list().some(isMovableComposePod));
  }

  async #prepare(): Promise<void> {
    const { volumes, isHostShuttingDown, clock, log } = this.#options;
    const deadlineMs = clock.monotonicMs() + limitsMs.move;
    const { isDisarmed } = await volumes.begin();
    if ((isDisarmed && !this.#mayNeedDrain()) || !(await isHostShuttingDown?.())) return;
    log.info("the host is shutting down; moving the apps with failover first");
    this.#lifecycle.isLeaving = true;
    const stopping = isDisarmed ? undefined : volumes.stopArmedPods();
    await Promise.all([stopping, this.#drain(deadlineMs)]);
  }

  async #drain(deadlineMs: number): Promise<void> {
    const { nodeRpc, serverName, nodeName: node, volumes, clock, log } = this.#options;
    const move = abortAfter(clock, deadlineMs - clock.monotonicMs());
    try {
      await nodeRpc.call(serverName, drainOperation, { node }, { signal: move.signal });
    } catch (error) {
      const cause = move.signal.aborted ? `it took more than ${limitsMs.move / 1000} s` : describeError(error);
      log.warn("the drain did not finish; volumes that have not moved keep their data on this node", { cause });
      if (!move.signal.aborted) return;
    } finally {
      move.cancel();
    }
    const lastRound = abortAfter(clock, deadlineMs + lastRoundMs - clock.monotonicMs());
    await Promise.all([volumes.finish(lastRound.signal).finally(lastRound.cancel), this.#answerHeldRequests()]);
  }

  /** Their responses may need a flush, and systemd stops the proxy when this process has exited. */
  async #answerHeldRequests(): Promise<void> {
    const { proxy, clock } = this.#options;
    const { stopSignal } = this.#lifecycle;
    const deadlineMs = clock.monotonicMs() + maxHoldMs;
    const count = async () => (await proxy?.status?.().catch(() => undefined))?.http?.heldRequests;
    while ((await count()) && clock.monotonicMs() < deadlineMs && !stopSignal.aborted)
      await sleep(clock, 50, stopSignal);
  }

  /** Removes the cordon of the last shutdown, as soon as there is a quorum. */
  async #uncordon(): Promise<void> {
    const { client, nodeName: name, clock, log } = this.#options;
    const { stopSignal } = this.#lifecycle;
    for (; !stopSignal.aborted && !this.#lifecycle.isLeaving; await sleep(clock, 500, stopSignal))
      try {
        const metadata = (await client.get(nodeKind, { name }).catch(ignoreNotFound))?.metadata;
        if (metadata?.annotations?.[shutdownAnnotation] === undefined) return;
        await client.patch(nodeKind, { name }, "application/merge-patch+json", {
          metadata: { resourceVersion: metadata.resourceVersion, annotations: { [shutdownAnnotation]: null } },
          spec: { unschedulable: null },
        });
        log.info("uncordoned this node after the shutdown of its host");
        return;
      } catch (error) {
        log.debug("cannot uncordon this node yet", { error: describeError(error) });
      }
  }
}
