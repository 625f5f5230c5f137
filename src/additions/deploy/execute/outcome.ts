/**
 * Checks the result of applying a Compose project: whether its ports could be published and its pods have started. A
 * "lost" node is a node that has stopped responding.
 */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readList } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { mustKeepRunning } from "../../wherry_api/deploy/built_images.ts";
import { hasCompleted } from "../../wherry_api/deploy/compose_settings.ts";
import { composeProjectLabel } from "../../wherry_api/storage/image_volumes.ts";
import type { DeployContext } from "../context.ts";
import { type Manifest, podSpecOf, refOf } from "../manifest.ts";
import { isComposeWorkloadKind } from "../record/workloads.ts";
import { ingressOrServiceOutcome, ingressOrServiceTimeoutMs, type Outcome } from "./ingress_service_outcome.ts";

export type Workload = Pick<Manifest, "kind" | "namespace" | "name" | "object">;

const pollMs = 500;
const [transientProblemGraceMs, timeoutMs] = [15_000, 60_000];
const revisionAnnotation = "deployment.kubernetes.io/revision";
const startFailureReasons = /^(ImagePullBackOff|ErrImageNeverPull|InvalidImageName|CreateContainer(Config)?Error)$/;

/**
 * Returns the pods of the workload's current version. If there are no such pods to check, returns the workload's
 * outcome instead.
 */
async function currentPodsOrOutcome(
  context: DeployContext,
  manifest: Workload,
): Promise<readonly Observed<Pod>[] | Outcome> {
  const { kind, namespace, name } = manifest;
  const { api } = context;
  const liveWorkload = await findObject(api, resourcePath(kind, namespace, name));
  const [spec, status] = [liveWorkload?.spec, liveWorkload?.status].map((part) => (isRecord(part) ? part : {}));
  if (liveWorkload?.metadata?.uid === undefined || spec?.replicas === 0 || spec?.completions === 0) return "ok";
  if (kind.kind !== "Job" && status?.observedGeneration !== liveWorkload.metadata.generation) return "pending";
  if (spec?.paused === true || status?.succeeded || status?.desiredNumberScheduled === 0) return "ok";
  const labelSelector = `${composeProjectLabel}=${liveWorkload.metadata.labels?.[composeProjectLabel]},app.kubernetes.io/name=${name}`;
  let owner = liveWorkload.metadata.uid;
  if (kind === deploymentKind) {
    const revision = liveWorkload.metadata.annotations?.[revisionAnnotation];
    const sets = await readList(api, replicaSetKind, namespace, { labelSelector });
    const current = sets.find(
      ({ metadata }) =>
        metadata.ownerReferences?.[0]?.uid === owner && metadata.annotations?.[revisionAnnotation] === revision,
    );
    if (current === undefined || Number(status?.updatedReplicas ?? 0) > current.status.replicas) return "pending";
    const failure = current.status.conditions?.find(({ type }) => type === "ReplicaFailure");
    if (failure !== undefined)
      return { problem: failure.message ?? "its pods cannot be created", mayBeTransient: true };
    owner = current.metadata.uid;
  }
  if (kind.kind === "DaemonSet" && !status?.updatedNumberScheduled) return "pending";
  const pods = (await readList(api, podKind, namespace, { labelSelector })).filter(
    ({ metadata }) => metadata.ownerReferences?.[0]?.uid === owner && metadata.deletionTimestamp === undefined,
  );
  return pods.length === 0 ? "pending" : pods;
}

const statusesOf = ({ status }: Observed<Pod>) => [
  ...(status.initContainerStatuses ?? []),
  ...(status.containerStatuses ?? []),
];

/**
 * Whether the pod's node has stopped responding. When a node is lost, the node controller sets the pod's Ready
 * condition to False, but leaves ContainersReady True. The kubelet itself reports that combination only for pods with
 * readiness gates, so those pods are excluded.
 */
export function isOnLostNode({ spec, status }: Observed<Pod>): boolean {
  const isConditionTrue = (type: string) =>
    status.conditions?.some((one) => one.type === type && one.status === "True");
  return isConditionTrue("ContainersReady") === true && !isConditionTrue("Ready") && !spec.readinessGates?.length;
}

export const lostNodeText = ({ spec }: Observed<Pod>) => `its node ${spec.nodeName} is not responding`;

/**
 * Returns the outcome for a workload that has no new pod yet. Reports a problem if an old pod is on a lost node,
 * because the new pod is not created while the old pod may still be running.
 */
async function outcomeWithoutNewPods({ api }: DeployContext, { namespace, name, object }: Workload): Promise<Outcome> {
  const labelSelector = `${composeProjectLabel}=${object.metadata?.labels?.[composeProjectLabel]},app.kubernetes.io/name=${name}`;
  const lost = (await readList(api, podKind, namespace, { labelSelector })).find(isOnLostNode);
  return lost === undefined ? "pending" : { problem: lostNodeText(lost), mayBeTransient: true };
}

/**
 * Checks whether the workload's containers have started, which is the condition that `docker compose up -d` waits for.
 */
export async function workloadOutcome(context: DeployContext, manifest: Workload): Promise<Outcome> {
  const pods = await currentPodsOrOutcome(context, manifest);
  if (pods === "pending") return outcomeWithoutNewPods(context, manifest);
  if (typeof pods === "string" || "problem" in pods) return pods;
  const isRejected = ({ status }: Observed<Pod>) => status.message?.startsWith("Pod was rejected") === true;
  const admittedPods = pods.filter((pod) => !isRejected(pod));
  if (admittedPods.length === 0) return { problem: pods.at(-1)?.status.message ?? "" };
  for (const pod of admittedPods) {
    const unschedulableMessage = pod.status.conditions?.find(({ reason }) => reason === "Unschedulable")?.message;
    if (unschedulableMessage !== undefined)
      return { problem: `its pod cannot be scheduled: ${unschedulableMessage}`, mayBeTransient: true };
    for (const { state, lastState } of statusesOf(pod)) {
      const { reason = "", message = reason } = state?.waiting ?? {};
      if (startFailureReasons.test(reason)) return { problem: message, mayBeTransient: reason.startsWith("Create") };
      const exit = state?.running ? undefined : (state?.terminated ?? lastState?.terminated);
      if (/^(StartError|ContainerCannotRun)$/.test(exit?.reason ?? "")) return { problem: exit?.message ?? "" };
    }
  }
  const hasStarted = (pod: Observed<Pod>) =>
    statusesOf(pod).length > 0 &&
    statusesOf(pod).every(({ state, lastState }) => !state?.waiting || lastState?.terminated);
  const reachable = admittedPods.filter((pod) => !isOnLostNode(pod));
  if (admittedPods[0] !== undefined && reachable.length === 0)
    return { problem: lostNodeText(admittedPods[0]), mayBeTransient: true };
  if (!reachable.some(hasStarted)) return "pending";
  const hasHostPorts = podSpecOf(manifest.object)?.containers.some(({ ports }) =>
    ports?.some(({ hostPort }) => hostPort),
  );
  return hasHostPorts ? hostPortOutcome(context, manifest, admittedPods) : "ok";
}

/**
 * Checks for a host port conflict. Only the node can detect that another process uses the port, and it reports the
 * conflict in an Event.
 */
async function hostPortOutcome(
  context: DeployContext,
  { namespace }: Workload,
  pods: readonly Observed<Pod>[],
): Promise<Outcome> {
  const { api } = context;
  await sleep(context.clock, 2 * pollMs);
  const events = await readList(api, eventKind, namespace, { fieldSelector: "reason=HostPortConflict" });
  const conflict = events.find(({ involvedObject }) =>
    pods.some(({ metadata }) => metadata.uid === involvedObject.uid),
  );
  if (conflict === undefined) return "ok";
  return { problem: `${conflict.message}. After you free the port, delete the pod ${conflict.involvedObject.name}` };
}

/**
 * Polls `check` until the outcome is known. A possibly transient problem (`mayBeTransient`) is returned only after it
 * has lasted for `transientProblemGraceMs`.
 */
export async function awaitOutcome(
  context: DeployContext,
  check: () => Promise<Outcome>,
  deadlineMs: number,
): Promise<Outcome> {
  const { clock } = context;
  let problemSinceMs: number | undefined;
  for (let round = 1; ; round++) {
    const outcome = await check();
    const nowMs = clock.monotonicMs();
    problemSinceMs = typeof outcome === "string" ? undefined : (problemSinceMs ?? nowMs);
    const mustWait = typeof outcome === "string" ? outcome === "pending" : outcome.mayBeTransient === true;
    if (!mustWait || nowMs >= deadlineMs || nowMs - (problemSinceMs ?? nowMs) >= transientProblemGraceMs)
      return outcome;
    await sleep(clock, Math.min(round * 100, 2 * pollMs), context.signal);
    context.signal?.throwIfAborted();
  }
}

export const isLoadBalancerService = ({ object }: Workload): boolean =>
  isRecord(object.spec) && object.spec.type === "LoadBalancer";

/**
 * Reports an error for each Ingress host or Service port that is already in use elsewhere. If `isChanged` returns true
 * for an object, the object is polled until its result is known. Other objects are checked only once.
 */
export async function reportHostAndPortConflicts<T extends Workload>(
  context: DeployContext,
  manifests: readonly T[],
  isChanged: (manifest: T) => boolean,
): Promise<void> {
  const deadlineMs = context.clock.monotonicMs() + ingressOrServiceTimeoutMs;
  for (const manifest of manifests) {
    const check = () => ingressOrServiceOutcome(context.api, refOf(manifest));
    const outcome = isChanged(manifest) ? await awaitOutcome(context, check, deadlineMs) : await check();
    if (typeof outcome !== "string")
      await context.report({ type: "error", text: `${manifest.kind.kind} ${manifest.name}: ${outcome.problem}` });
  }
}

/**
 * Warns if the data of an image volume is gone. An image volume stores a path that the image declares with VOLUME. Only
 * the node can detect the missing data, and it reports this in an Event.
 */
export async function reportMissingImageVolumeData(
  context: DeployContext,
  workloads: readonly Workload[],
): Promise<void> {
  for (const [namespace, namespaceWorkloads] of Map.groupBy(workloads, (each) => each.namespace)) {
    const events = await readList(context.api, eventKind, namespace, { fieldSelector: "reason=ImageVolumeLost" }).catch(
      (error: unknown) => (isForbidden(error) ? [] : Promise.reject(error)),
    );
    for (const workload of events.length === 0 ? [] : namespaceWorkloads) {
      const pods = await currentPodsOrOutcome(context, workload);
      if (typeof pods === "string" || "problem" in pods) continue;
      for (const { involvedObject, message } of events)
        if (pods.some(({ metadata }) => metadata.uid === involvedObject.uid))
          await context.report({
            type: "note",
            text: `${workload.name} has lost data: ${message}. To get the data back from a backup, use wherry restore`,
          });
    }
  }
}

/**
 * Waits up to a minute for the workloads to start and their ports to be published. Reports failures as errors, and
 * pending results as notes. Returns false if anything failed.
 */
export async function reportOutcomes(context: DeployContext, manifests: readonly Workload[]): Promise<boolean> {
  const deadlineMs = context.clock.monotonicMs() + timeoutMs;
  const watched = manifests.filter(
    (manifest) => isComposeWorkloadKind(manifest.kind) || isLoadBalancerService(manifest),
  );
  const outcomes = await Promise.all(
    watched.map((one) =>
      awaitOutcome(
        context,
        () =>
          isComposeWorkloadKind(one.kind)
            ? workloadOutcome(context, one)
            : ingressOrServiceOutcome(context.api, refOf(one)),
        deadlineMs,
      ),
    ),
  );
  for (const [at, { name, namespace }] of watched.entries()) {
    const outcome = outcomes[at] ?? "ok";
    const hint = `For details, run: wherry why ${name.replace(/-published$/, "")} -n ${namespace}`;
    if (outcome === "pending") await context.report({ type: "note", text: `${name} has not started yet. ${hint}` });
    else if (outcome !== "ok")
      await context.report({ type: "error", text: `${name}: ${outcome.problem.replace(/\.\s*$/, "")}. ${hint}` });
  }
  await reportMissingImageVolumeData(
    context,
    watched.filter(({ kind }) => isComposeWorkloadKind(kind)),
  );
  return outcomes.every((outcome) => typeof outcome === "string");
}

/** Whether a container of the workload's current version has exited. */
export async function hasExitedContainer(context: DeployContext, manifest: Workload): Promise<boolean> {
  const pods = await currentPodsOrOutcome(context, manifest);
  if (typeof pods === "string" || "problem" in pods) return false;
  const statuses = pods.flatMap(({ status }) => status.containerStatuses ?? []);
  return statuses.some(({ state, lastState }) => state?.terminated ?? lastState?.terminated);
}

/** Describes a container of the workload's current version that keeps crashing, or that has exited permanently. */
export async function describeCrashLoopOrExit(context: DeployContext, manifest: Workload): Promise<string | undefined> {
  const pods = await currentPodsOrOutcome(context, manifest);
  if (typeof pods === "string" || "problem" in pods) return undefined;
  const minReadySeconds = fieldOf(manifest.object, "spec", "minReadySeconds");
  if (pods.some((pod) => hasCompleted(pod) && mustKeepRunning(minReadySeconds, pod.spec.containers)))
    return `${manifest.name} exited (0)`;
  // Tolerate one restart, because a service often fails at first if it starts before its database is up.
  const crashed = pods
    .flatMap((pod) => (hasCompleted(pod) ? [] : (pod.status.containerStatuses ?? [])))
    .find(({ state, restartCount }) => !state?.running && restartCount >= 2);
  const exit = crashed?.state?.terminated ?? crashed?.lastState?.terminated;
  return exit && `${crashed?.name} exited (${exit.exitCode})`;
}

/**
 * Whether all of the workload's current pods have exited with code 0. Applying such a workload unchanged does not run
 * it again.
 */
export async function isCompleted(context: DeployContext, manifest: Workload): Promise<boolean> {
  const pods = await currentPodsOrOutcome(context, manifest);
  return typeof pods !== "string" && !("problem" in pods) && pods.every(hasCompleted);
}
