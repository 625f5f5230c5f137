/** Brings back the images and the volume data of a restored cluster, while the cluster runs. See DESIGN.md. */
import { sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isReplicated, replicaRecordOf, replicaRecordPatch } from "../../kinds/storage/replicated.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { releaseHold, takeHold, updateHold } from "../hold/hold.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import type { ClusterPlan, PendingVolume, Takeover } from "./cluster_plan.ts";
import { mappedNode } from "./node_map.ts";
import { inspectTarget, loadImage, type RestoreProgress } from "./operations.ts";
import { displayName, nodeOfVolume, targetOf, type Volume } from "./placement.ts";
import { describeProgress } from "./progress.ts";
import {
  changeVolume,
  find,
  nextEpoch,
  placeVolume,
  publishVolume,
  restoreOperation,
  restoreVolume,
} from "./restore_volume.ts";
import { clusterHoldData, needsHold } from "./takeover.ts";

export interface ClusterRestoreOptions extends VolumeCluster {
  readonly log: Log;
  /** Stores what remains to be done, durably. */
  readonly save: (plan: ClusterPlan) => Promise<void>;
}

const firstRetryMs = 1000;
const longestRetryMs = 60_000;
/** A failure may have come after hours of reading, so it is not repeated as often as a check for a node. */
const longestFailureRetryMs = 900_000;
const logProgressEveryMs = 10_000;

/** The step needs a node that is not ready. */
class NodeAbsent extends Error {}

interface Step {
  readonly subject: Readonly<Record<string, string>>;
  /** The node that later steps must wait for if this one cannot reach it. */
  readonly node?: string;
  run(): Promise<void>;
  without(plan: ClusterPlan): ClusterPlan;
  explain?(problem: string): Promise<void>;
  problem?: string;
  failures?: number;
  notBeforeMs?: number;
}

/** Resolves to true when everything is restored, and to false if `signal` is aborted first. It retries until then. */
export async function completeClusterRestore(
  options: ClusterRestoreOptions,
  initial: ClusterPlan,
  takeover: Takeover,
  signal: AbortSignal,
): Promise<boolean> {
  const { clock, log, save } = options;
  const absent = new Set<string>();
  const steps = new Set(stepsOf({ ...options, plan: initial, takeover, absent, signal }));
  let plan = initial;
  for (let waitMs = firstRetryMs; ; waitMs = Math.min(waitMs * 1.5, longestRetryMs)) {
    absent.clear();
    for (const step of steps) {
      if (signal.aborted) return false;
      if (clock.monotonicMs() < (step.notBeforeMs ?? 0)) continue;
      try {
        await step.run();
        plan = step.without(plan);
        await save(plan);
        steps.delete(step);
      } catch (error) {
        if (signal.aborted) return false;
        const problem = describeError(error);
        // A node with the name of one in the backup looks ready before it serves requests.
        const isUnavailable = error instanceof StatusError && error.code === 503;
        if (isUnavailable && step.node !== undefined) absent.add(step.node);
        const isWaiting = isUnavailable || error instanceof NodeAbsent;
        if (!isWaiting) {
          step.failures = (step.failures ?? 0) + 1;
          step.notBeforeMs = clock.monotonicMs() + Math.min(firstRetryMs * 2 ** step.failures, longestFailureRetryMs);
        }
        if (problem === step.problem) continue;
        step.problem = problem;
        if (isWaiting) log.info("a part of the restore is waiting", { ...step.subject, problem });
        else log.error("a part of the restore failed, and will be retried", { ...step.subject, problem });
        await step.explain?.(problem).catch(() => undefined);
      }
    }
    if (steps.size === 0) return true;
    await sleep(clock, waitMs, signal);
  }
}

interface Context extends ClusterRestoreOptions {
  readonly plan: ClusterPlan;
  readonly takeover: Takeover;
  /** Nodes that were not ready earlier in this pass. They are skipped until the next, so their steps stay in order. */
  readonly absent: Set<string>;
  readonly signal: AbortSignal;
}

/** Images come before volumes, so that a pod finds its image when its volume is released. */
function stepsOf(context: Context): Step[] {
  const { plan, takeover, client, caller, log, signal } = context;
  const labels = Object.entries(takeover.labels).map(
    ([node, wanted]): Step => ({
      subject: { node },
      async run() {
        const name = await readyNode(context, node);
        const { labels: present } = (await client.get(nodeKind, { name })).metadata;
        const body = { metadata: { labels: { ...wanted, ...present } } };
        await client.patch(nodeKind, { name }, "application/merge-patch+json", body);
      },
      without(rest) {
        const { [node]: _, ...others } = rest.takeover?.labels ?? {};
        return { ...rest, takeover: { ...takeover, labels: others } };
      },
    }),
  );
  const images = plan.images.map(
    (pending): Step => ({
      subject: { image: pending.image },
      node: successorOf(takeover, pending.node),
      async run() {
        const { repository } = plan;
        if (repository === undefined) return;
        const { snapshot, image } = pending;
        const node = await readyNode(context, successorOf(takeover, pending.node));
        const { isLoaded } = await caller.call(node, loadImage, { repository, snapshot, image }, { signal });
        if (isLoaded) log.info("restored an image", { image, node });
      },
      without: (rest) => ({ ...rest, images: rest.images.filter((each) => each !== pending) }),
    }),
  );
  const volumes = plan.volumes.map(
    (pending): Step => ({
      subject: { volume: displayName(pending.volume) },
      run: () => bringBack(context, pending),
      without: (rest) => ({ ...rest, volumes: rest.volumes.filter((each) => each !== pending) }),
      async explain(problem) {
        const reason = `the cluster was restored, and its data is not back yet: ${problem}`;
        await updateHold(client, pending.volume.metadata.name, (held) =>
          held?.operation === restoreOperation ? { ...held, reason } : held,
        );
      },
    }),
  );
  return [...labels, ...images, ...volumes];
}

const successorOf = ({ nodeMap, nodeName }: Takeover, oldNode: string) => mappedNode(nodeMap, oldNode) ?? nodeName;

/** If the user deletes a node that was expected back, this server takes its place. */
async function readyNode({ client, takeover, absent }: Context, wanted: string): Promise<string> {
  const isGivenUp = Object.hasOwn(takeover.nodeMap, wanted) && !(await find(client, nodeKind, { name: wanted }));
  const name = isGivenUp ? takeover.nodeName : wanted;
  const node = await find(client, nodeKind, { name });
  const isReady = node?.status.conditions?.some(({ type, status }) => type === "Ready" && status === "True");
  if (isReady && !absent.has(name)) return name;
  absent.add(name);
  const isExpected = node !== undefined && name !== takeover.nodeName;
  const advice = isExpected ? `. If that node is lost, run "wherry delete node ${name}"` : "";
  throw new NodeAbsent(`node ${name} is not ready${advice}`);
}

async function bringBack(context: Context, pending: PendingVolume): Promise<void> {
  const { client, caller, clock, plan, takeover, signal } = context;
  const { snapshot, oldNode } = pending;
  const { name } = pending.volume.metadata;
  const log = context.log.with({ volume: displayName(pending.volume) });
  const current = await find(client, persistentVolumeKind, { name });
  if (current === undefined || !isStillPending(pending, takeover, current)) return;
  const successor = successorOf(takeover, oldNode);
  // Without data there is nothing to wait for, unless the directory has come along to a node with another name.
  const isHeld = needsHold(pending, takeover);
  if (!isHeld && (successor === oldNode || isReplicated(pending.volume))) return;
  const nodeName = await readyNode(context, successor);
  const staysPut = nodeName === oldNode && imageVolumeOf(pending.volume) === undefined;
  const volume = staysPut ? pending.volume : await placeVolume(context, pending.volume, nodeName);
  const { contains, epoch: poolEpoch } = await caller.call(
    nodeName,
    inspectTarget,
    { target: targetOf(volume) },
    { signal },
  );
  const record = replicaRecordOf(current);

  // After a crash between the commit and the new record, the data in the pool is this restore's own.
  if (contains !== "nothing" && holdOf(current)?.data?.pool !== nodeName) {
    const hold = { operation: restoreOperation, reason: "its directory is being adopted", finish: "wherry up" };
    await takeHold(context, name, { ...hold, data: holdOf(current)?.data ?? clusterHoldData });
    if (record === undefined) await publishVolume(context, volume);
    else if (contains === "copies" || record.holder !== nodeName) await markConflict(context, name, nodeName);
    await releaseHold(context, name, restoreOperation);
    log.warn("the node already has data of this volume, which is kept instead of the backup's", { node: nodeName });
    return;
  }
  if (snapshot === undefined || plan.repository === undefined) {
    log.error("the backup has NO DATA for this volume; its pods wait rather than start with an empty one", { oldNode });
    const { namespace, name: claim } = volume.spec.claimRef ?? {};
    const reason = "the backup has no data for it, and its service would start empty";
    const finish = `wherry delete pvc ${claim} --namespace ${namespace}`;
    if (isHeld) await updateHold(client, name, (held) => held && { ...held, reason, finish });
    return;
  }
  for (const warning of pending.warnings) log.warn("restoring a volume with a caveat", { warning });
  let loggedMs = clock.monotonicMs();
  const onProgress = (progress: RestoreProgress) => {
    if (clock.monotonicMs() - loggedMs < logProgressEveryMs) return;
    loggedMs = clock.monotonicMs();
    log.info("restoring a volume", { progress: describeProgress(progress) });
  };
  const epoch = isReplicated(volume) ? nextEpoch(current, poolEpoch) : undefined;
  if (epoch !== undefined)
    await updateHold(client, name, (held) => held && { ...held, data: { ...held.data, pool: nodeName } });
  const finish = holdOf(current)?.finish ?? "wherry up";
  const request = { repository: plan.repository, snapshot, volume, nodeName, epoch, finish };
  const { bytes } = await restoreVolume(context, request, { signal, onProgress });
  log.info("restored a volume", { node: nodeName, size: formatBytes(bytes) });
}

/** False if the user has restored or adopted the volume in another way. */
function isStillPending(pending: PendingVolume, takeover: Takeover, current: Volume): boolean {
  const hold = holdOf(current);
  if (hold !== undefined) return hold.data?.scope === clusterHoldData.scope;
  return !needsHold(pending, takeover) && nodeOfVolume(current) === pending.oldNode;
}

/** The pool may be newer or older than the backup, and only a person can know which one to use. */
async function markConflict({ client, clock }: Context, name: string, nodeName: string): Promise<void> {
  const reason = `the cluster was restored from a backup, and the pool of node ${nodeName} has another copy`;
  await changeVolume(client, name, (latest) => {
    const record = replicaRecordOf(latest);
    return record === undefined
      ? {}
      : replicaRecordPatch(latest, { ...record, state: "Conflict", reason }, clock.now());
  });
}
