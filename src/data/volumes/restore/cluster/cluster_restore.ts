/**
 * Restores the images and volume data of a cluster whose store was restored from a backup. It runs in the server while
 * the cluster is already running, and follows the plan file described in cluster_plan.ts. The plan's `takeover` says
 * which of the backup's nodes this server replaces, and which are `expected` to rejoin.
 */
import type { Client } from "../../../../client/client.ts";
import { sleep } from "../../../../env/clock.ts";
import { describeError, type Log } from "../../../../env/log.ts";
import { nodeKind } from "../../../../kinds/core/node.ts";
import { StatusError } from "../../../../kinds/meta/status_error.ts";
import { isNodeReady } from "../../../../wherry_api/node/node_ready.ts";
import type { VolumeCluster } from "../../cluster.ts";
import { isFromRegistry } from "../images/saved_images.ts";
import { loadImage } from "../operations.ts";
import { getIfExists } from "../restore_volume.ts";
import { titleOf } from "./cluster_choice.ts";
import {
  type GroupContext,
  groupsIn,
  NeedsDecisionError,
  NotReadyError,
  recordProblemInHolds,
  restorePendingGroup,
  takeOverPathsOfDeletedNode,
} from "./cluster_group.ts";
import { type ClusterPlan, successorOf, type Takeover } from "./cluster_plan.ts";
import { addLabels, replaceDeletedNode } from "./takeover.ts";

export interface ClusterRestoreOptions extends VolumeCluster {
  readonly log: Log;
  /** The client that may change immutable fields. */
  readonly restoreClient: Client;
  /** Durably stores the part of the plan that remains to be done. */
  readonly save: (plan: ClusterPlan) => Promise<void>;
}

const firstRetryMs = 1000;
const maxPollIntervalMs = 60_000;
/**
 * The maximum backoff for a failed step. It is much longer than `maxPollIntervalMs`, because a retry is expensive: a
 * step may download data for hours before it fails.
 */
const maxFailureBackoffMs = 900_000;
/** An image of another architecture, or a damaged one, never loads. */
const maxRegistryImageFailures = 4;

interface Step {
  /** The log fields that identify the step. */
  readonly logFields: Readonly<Record<string, string>>;
  /** The node that the step runs on. If it is unreachable, later steps on that node wait too. */
  readonly node?: string;
  /** Runs the step. May return the display names of the volumes and paths that were left without data. */
  run(): Promise<readonly string[] | undefined>;
  /** Returns the plan with this step removed. */
  removeFrom(plan: ClusterPlan): ClusterPlan;
  /** Reports to the user why the step has not finished. */
  reportProblem?(problem: string): Promise<void>;
  /** The last error message, kept so that it is logged only once. */
  lastProblem?: string;
  reportedProblem?: string;
  failures?: number;
  notBeforeMs?: number;
}

/**
 * Carries out the plan, and retries failed steps until all are done. Returns the volumes and paths that were left
 * without data, or undefined if `signal` is aborted first.
 */
export async function completeClusterRestore(
  options: ClusterRestoreOptions,
  initialPlan: ClusterPlan,
  takeover: Takeover,
  signal: AbortSignal,
): Promise<readonly string[] | undefined> {
  const { clock, log, save } = options;
  const unreadyNodes = new Set<string>();
  let plan: ClusterPlan = { ...initialPlan, takeover };
  const context: Context = {
    ...options,
    plan: initialPlan,
    takeover,
    unreadyNodes,
    signal,
    async resolveReadyNode(wanted) {
      const name = await readyNodeOrReplacement(context, wanted);
      const { [wanted]: deletedNode, ...expected } = plan.takeover?.expected ?? {};
      if (name === wanted || deletedNode === undefined) return name;
      // The user has deleted the node `wanted`, so this server replaces it. First, `takeOverPathsOfDeletedNode` assigns
      // the deleted node's host paths to this server, and blocks pods from using them. Without that block, the deleted
      // node's workloads could start on this server before their data is restored.
      await replaceDeletedNode(
        { client: options.restoreClient, log },
        takeover,
        wanted,
        await takeOverPathsOfDeletedNode(context, groupsIn(plan), wanted),
      );
      plan = { ...plan, takeover: { ...takeover, ...plan.takeover, expected } };
      await save(plan);
      return name;
    },
    // To "commit" a volume or path is to move its restored data into place.
    hasCommitStarted: (item) => plan.begun.includes(item),
    commitNodeOf: (item) => plan.begunOn?.[item],
    async recordCommitStart(item, node) {
      const next = { ...plan, begun: [...new Set([...plan.begun, item])], begunOn: { ...plan.begunOn, [item]: node } };
      await save(next);
      plan = next;
    },
  };
  const steps = new Set(stepsOf(context));
  for (let waitMs = firstRetryMs; ; waitMs = Math.min(waitMs * 1.5, maxPollIntervalMs)) {
    unreadyNodes.clear();
    for (const step of steps) {
      if (signal.aborted) return undefined;
      if (clock.monotonicMs() < (step.notBeforeMs ?? 0)) continue;
      try {
        const unrestored = (await step.run()) ?? [];
        plan = { ...step.removeFrom(plan), unrestored: [...(plan.unrestored ?? []), ...unrestored] };
        await save(plan);
        steps.delete(step);
      } catch (error) {
        if (signal.aborted) return undefined;
        const problem = describeError(error);
        // Treat a 503 as a reason to wait, not as a failure. A Node object from the backup reports Ready even if the
        // node is not serving requests yet.
        const isUnavailable = error instanceof StatusError && error.code === 503;
        if (isUnavailable && step.node !== undefined) unreadyNodes.add(step.node);
        const isWaiting = isUnavailable || error instanceof NotReadyError || error instanceof NeedsDecisionError;
        if (!isWaiting) {
          step.failures = (step.failures ?? 0) + 1;
          step.notBeforeMs = clock.monotonicMs() + Math.min(firstRetryMs * 2 ** step.failures, maxFailureBackoffMs);
        }
        // This server's node is ready in seconds, but the report would stay while the images load.
        if (problem !== step.reportedProblem && !unreadyNodes.has(takeover.nodeName)) {
          step.reportedProblem = problem;
          await step.reportProblem?.(problem).catch(() => undefined);
        }
        if (problem === step.lastProblem) continue;
        step.lastProblem = problem;
        if (isWaiting) log.info("a part of the restore is waiting", { ...step.logFields, problem });
        else log.error("a part of the restore failed, and will be retried", { ...step.logFields, problem });
      }
    }
    if (steps.size === 0) return plan.unrestored ?? [];
    await sleep(clock, waitMs, signal);
  }
}

interface Context extends GroupContext {
  readonly plan: ClusterPlan;
  /**
   * The nodes that were not ready earlier in this pass over the steps. They are skipped until the next pass, so that
   * each node's steps run in order.
   */
  readonly unreadyNodes: Set<string>;
}

/**
 * Lists the remaining steps. Images come before volumes, so that a pod's image is present when its volume becomes
 * usable. Those that only a rollback needs come after them.
 */
function stepsOf(context: Context): Step[] {
  const { plan, takeover, client, nodeRpc, log, signal } = context;
  const labelSteps = Object.entries(takeover.labels).map(
    ([node, nodeLabels]): Step => ({
      logFields: { node },
      async run(): Promise<undefined> {
        await addLabels(client, await context.resolveReadyNode(node), nodeLabels);
      },
      removeFrom(currentPlan) {
        const { [node]: _, ...otherLabels } = currentPlan.takeover?.labels ?? {};
        return { ...currentPlan, takeover: { ...takeover, ...currentPlan.takeover, labels: otherLabels } };
      },
    }),
  );
  const imageStep = (pending: ClusterPlan["images"][number]): Step => ({
    logFields: { image: pending.image },
    node: successorOf(takeover, pending.node),
    async run(): Promise<undefined> {
      const { repository } = plan;
      if (repository === undefined) return;
      const { snapshot, image } = pending;
      if ((this.failures ?? 0) >= maxRegistryImageFailures && isFromRegistry(snapshot)) {
        log.warn("an image could not be restored, so it is pulled from its registry", {
          image,
          problem: this.lastProblem ?? "",
        });
        return;
      }
      const node = await context.resolveReadyNode(successorOf(takeover, pending.node));
      const { isLoaded } = await nodeRpc.call(node, loadImage, { repository, snapshot, image }, { signal });
      if (isLoaded) log.info("restored an image", { image, node });
    },
    removeFrom: (currentPlan) => ({ ...currentPlan, images: currentPlan.images.filter((each) => each !== pending) }),
  });
  const imageSteps = plan.images.filter((one) => !one.isForRollback).map(imageStep);
  const rollbackSteps = plan.images.filter((one) => one.isForRollback).map(imageStep);
  const groupSteps = groupsIn(plan).map(
    (group): Step => ({
      logFields: { items: [...group.volumes, ...group.paths].map(titleOf).join(", ") },
      run: () => restorePendingGroup(context, group),
      removeFrom: (currentPlan) => ({
        ...currentPlan,
        volumes: currentPlan.volumes.filter((each) => !group.volumes.includes(each)),
        paths: currentPlan.paths.filter((each) => !group.paths.includes(each)),
      }),
      reportProblem: (problem) => recordProblemInHolds(context, group, problem),
    }),
  );
  // Add a step that waits for each node that is expected to rejoin. These steps keep the plan file from being deleted
  // too early: if the user deletes such a node, this server needs the plan to take over the node's labels and pods. A
  // node with nothing to take over gets no step. `isNamed` means that a workload selects the node by name.
  const nodeSteps = Object.entries(takeover.expected)
    .filter(([, { labels, pods, isNamed }]) => isNamed || pods.length > 0 || Object.keys(labels).length > 0)
    .map(
      ([node]): Step => ({
        logFields: { node },
        run: () => context.resolveReadyNode(node).then(() => undefined),
        removeFrom: (currentPlan) => currentPlan,
      }),
    );
  return [...labelSteps, ...imageSteps, ...groupSteps, ...rollbackSteps, ...nodeSteps];
}

/**
 * Returns the name of the node to use, which is normally `wanted`. If the user has deleted `wanted` instead of letting
 * it rejoin, returns this server's node. Throws NotReadyError if the resulting node is not ready.
 */
async function readyNodeOrReplacement({ client, takeover, unreadyNodes }: Context, wanted: string): Promise<string> {
  const wasDeleted =
    Object.hasOwn(takeover.nodeMap, wanted) && !(await getIfExists(client, nodeKind, { name: wanted }));
  const name = wasDeleted ? takeover.nodeName : wanted;
  const node = await getIfExists(client, nodeKind, { name });
  if (isNodeReady(node) && !unreadyNodes.has(name)) return name;
  unreadyNodes.add(name);
  const isExpected = node !== undefined && name !== takeover.nodeName;
  const advice = isExpected ? `. If that node is lost, run "wherry delete node ${name}"` : "";
  throw new NotReadyError(`node ${name} is not ready${advice}`);
}
