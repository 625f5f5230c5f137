/** Steps 1 to 3 of DESIGN.md, which a server runs for its own node or for an agent. */
import { z } from "zod";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient, Operation } from "../../cluster/rpc/operation.ts";
import { flushBeforeMove } from "../../data/volumes/wal/before_move.ts";
import { type Clock, sleep, withinTime } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreNotFoundOrConflict, StatusError } from "../../kinds/meta/status_error.ts";
import { shutdownAnnotation } from "../../kinds/storage/replicated.ts";
import { appKeyOf } from "../../wherry_api/deploy/failover.ts";
import { holdForRestart } from "../holds/hold_route.ts";
import { DrainView, isOfJob } from "./drain_view.ts";

/** A dry run changes nothing, and returns the UIDs of the pods that a drain would delete. */
export const drainOperation: Operation<{ node: string; isDryRun?: boolean | undefined }, { pods: string[] }> = {
  name: "node-drain",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({ node: z.string(), isDryRun: z.boolean().optional() }),
  result: z.object({ pods: z.array(z.string()) }),
};

export interface DrainOptions {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  /** Whether this server reaches a quorum. */
  readonly hasQuorum: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal: AbortSignal;
}

const pollMs = 100;
const limitsMs = { pass: 5000, withoutQuorum: 5000, disarming: 5000, untilMovable: 20_000 };

/** Runs until `signal` is aborted at the latest. Throws if the cluster has lost its quorum. */
export async function drainNode(options: DrainOptions, node: string, isDryRun = false): Promise<{ pods: string[] }> {
  const { client, clock, log, signal } = options;
  if (isDryRun) return { pods: (await DrainView.read(client, node)).podsToDelete.map(({ metadata }) => metadata.uid) };
  const drain = new Drain(options, node);
  let lastError: string | undefined;
  for (let hadQuorumAtMs = clock.monotonicMs(); !signal.aborted; await sleep(clock, pollMs, signal)) {
    const result = await withinTime(clock, limitsMs.pass, drain.advance().catch(describeError));
    if (result === true) break;
    if (result === false || options.hasQuorum()) hadQuorumAtMs = clock.monotonicMs();
    else if (clock.monotonicMs() - hadQuorumAtMs >= limitsMs.withoutQuorum)
      throw new StatusError(503, "ServiceUnavailable", "the cluster has no quorum");
    if (typeof result === "string" && result !== lastError) {
      log.warn("a step of the drain has failed; trying again", { node, error: result });
      lastError = result;
    }
  }
  return { pods: [] };
}

class Drain {
  readonly #options: DrainOptions;
  readonly #node: string;
  readonly #startMs: number;
  /** An app that is missing here still waits until it can move. */
  readonly #steps = new Map<string, "holding" | "stopping" | "released">();

  constructor(options: DrainOptions, node: string) {
    this.#options = options;
    this.#node = node;
    this.#startMs = options.clock.monotonicMs();
  }

  /** Takes the steps that are due, and returns whether the drain is complete. */
  async advance(): Promise<boolean> {
    const { client, clock, signal } = this.#options;
    const view = await DrainView.read(client, this.#node);
    if (signal.aborted || (!view.hasFailover && this.#steps.size === 0)) return true;
    const { metadata, spec } = view.node;
    if (!spec.unschedulable) {
      const patch = {
        metadata: { resourceVersion: metadata.resourceVersion, annotations: { [shutdownAnnotation]: "true" } },
        spec: { unschedulable: true },
      };
      await client.patch(nodeKind, metadata, "application/merge-patch+json", patch);
      return false;
    }
    const elapsedMs = clock.monotonicMs() - this.#startMs;
    const apps = Map.groupBy(view.podsToDelete, (pod) => appKeyOf(pod) ?? pod.metadata.namespace ?? "");
    await Promise.all([...apps].map(([app, pods]) => this.#advanceApp(app, pods, view, elapsedMs)));
    const isReleased = [...this.#steps.values()].every((step) => step === "released");
    const isDisarming = view.isArmedStandby && elapsedMs < limitsMs.disarming;
    return apps.size === 0 && isReleased && !view.isMovingVolumes && !isDisarming;
  }

  async #advanceApp(app: string, pods: readonly Observed<Pod>[], view: DrainView, elapsedMs: number): Promise<void> {
    if (!this.#steps.has(app)) {
      const obstacle = view.whyCannotMove(pods);
      const jobs = pods.filter(isOfJob);
      if ((obstacle !== undefined || jobs.length > 0) && elapsedMs < limitsMs.untilMovable) return;
      if (obstacle !== undefined) {
        const { log } = this.#options;
        log.warn("stopping an app that cannot move to another server", { app, node: this.#node, why: obstacle });
        void this.#flush(app, pods).then(() => this.#steps.set(app, "released"));
      }
      // The services go on while the Jobs stop, because a Job's grace period could use up the hold.
      else if (jobs.length > 0) return this.#delete(jobs);
      else void this.#flush(app, pods).then(() => this.#hold(app, view.podsToHoldFor(pods)));
    }
    if (this.#steps.get(app) !== "holding") await this.#delete(pods);
  }

  async #delete(pods: readonly Observed<Pod>[]): Promise<void> {
    const { client } = this.#options;
    const deletions = pods
      .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
      .map(({ metadata }) => client.delete(podKind, metadata, { preconditions: { uid: metadata.uid } }));
    await Promise.all(deletions.map((deletion) => deletion.catch(ignoreNotFoundOrConflict)));
  }

  /** It precedes the hold, so that a destination that hangs keeps no visitor waiting. */
  async #flush(app: string, pods: readonly Observed<Pod>[]): Promise<void> {
    this.#steps.set(app, "holding");
    await flushBeforeMove(this.#options, pods);
  }

  async #hold(app: string, pods: readonly Observed<Pod>[]): Promise<void> {
    this.#options.log.info("moving an app to another server", { app, node: this.#node });
    const { released } = await holdForRestart(this.#options, pods);
    this.#steps.set(app, "stopping");
    await released;
    this.#steps.set(app, "released");
  }
}
