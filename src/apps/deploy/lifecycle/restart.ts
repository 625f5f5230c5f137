/** Follows a restart until the old containers have gone. */

import { type AnyObject, readAnyList } from "../../../client/rest/object.ts";
import { serviceCommand } from "../../../health/diagnosis/command_text.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { filesNodeAnnotation } from "../../../wherry_api/storage/kept_files.ts";
import { holdRequests } from "../../apply/workloads/hold.ts";
import type { Outcome } from "../../apply/workloads/ingress_service_outcome.ts";
import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import { awaitOutcome } from "../../apply/workloads/outcome.ts";
import { patchWorkload, startWorkload, undoRestart } from "../../apply/workloads/run_steps.ts";
import { stopTimeoutMs } from "../../apply/workloads/writers.ts";
import { failureDetails } from "../../judge/trial/conclusion.ts";
import { hasMetLock, lockAdvice } from "../../judge/trial/lock_evidence.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { deleteObject } from "../../model/api/objects.ts";
import { nodeNameOf, ownersOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { isOwnedBy, podTemplateOf } from "../../model/objects/usage.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { hasFailed, readinessOf } from "../../model/readiness/judge.ts";
import { readWorkloads } from "../../model/readiness/workloads.ts";
import { LiveObjects } from "../../model/record/live_objects.ts";
import { podsOwnedBy } from "../../plan/facts/exited.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";
import { overlapsVersions } from "../../plan/rolling_updates.ts";
import type { RunStep } from "../../plan/run_state.ts";

const quietMs = 20_000;
const startTimeoutMs = 300_000;

/** Has the scheduler send the workload's next pod to the node of its current one. */
export async function markFilesNode(context: DeployContext, observed: ClusterSnapshot, workload: LiveObject) {
  for (const { namespace, object } of podsOwnedBy(observed, workload.object)) {
    const owner = ownersOf(object).find((one) => one.kind === "ReplicaSet");
    const name = owner?.name;
    const node = nodeNameOf(object);
    if (typeof name !== "string" || node === undefined || object.metadata?.deletionTimestamp !== undefined) continue;
    const patch = { metadata: { annotations: { [filesNodeAnnotation]: node } } };
    await patchWorkload(context, { kind: replicaSetKind, namespace, name }, patch).catch(ignoreNotFound);
  }
}

/**
 * Starts or restarts a service without a new pod template. Its node starts the new container when the old one has
 * stopped, and puts the changed files back.
 */
export async function restartWithFiles(
  context: DeployContext,
  observed: ClusterSnapshot,
  step: Extract<RunStep, { readonly type: "start" }>,
  images: ReadonlyMap<string, string>,
): Promise<void> {
  const { target } = step;
  // An image that must be pinned changes the template anyway.
  if (containersOf(target.object).some(({ name = "" }) => images.has(name)))
    return startWorkload(context, step, images);
  await startWorkload(context, { ...step, replacesPods: false }, images);
  const routes = new LiveObjects(context.api);
  await routes.list([serviceKind, ingressKind].map((kind) => ({ kind, namespace: target.namespace })));
  const withRoutes = { ...observed, objects: [...observed.objects, ...routes.objects] };
  await holdRequests(context, { observed: withRoutes, isComposeProject: true }, target, { keepsTemplate: true });
  for (const pod of podsOwnedBy(observed, target.object))
    await deleteObject(context.api, pod, { uid: pod.object.metadata?.uid }).catch(ignoreNotFound);
}

/**
 * Calls `restart`, and waits until the pods that ran before have gone. A service whose updates start first must also be
 * ready. Otherwise it throws, and withdraws the new pods if the old ones all still run.
 */
export async function awaitRestart(
  context: DeployContext,
  project: string,
  workload: LiveObject,
  restart: () => Promise<void>,
): Promise<void> {
  const { api, clock } = context;
  const { namespace = "", name, object } = workload;
  const ref = refOf(workload);
  const listPods = async () =>
    (await readAnyList(api, podKind, namespace, {})).items.filter((pod) => isOwnedBy(pod, object) && !isFinished(pod));
  const uids = (await listPods()).map(({ metadata }) => metadata?.uid);
  const listOldPods = async () => (await listPods()).filter(({ metadata }) => uids.includes(metadata?.uid));
  const mustBeReady = uids.length > 0 && overlapsVersions(workload);
  await restart();
  const startedAtMs = clock.now();
  const timeoutMs = startTimeoutMs + stopTimeoutMs(object);
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  let cause = "";
  let isLocked = false;
  const check = async (): Promise<Outcome> => {
    const old = await listOldPods();
    const [live] = old.length === 0 && !mustBeReady ? [] : await readWorkloads(api, [ref], clock.now());
    if (live === undefined) return "ok";
    cause = "its old container has not stopped";
    if (old.length > 0 && old.every(isStopping)) return "pending";
    const { stage, hasReadyPod, failure, obstacle } = readinessOf(live, clock.now());
    if (old.length === 0 && (["completed", "idle"].includes(stage) || (stage === "ready" && hasReadyPod))) return "ok";
    cause = `its new container is not ready (${failure?.message ?? obstacle?.problem ?? live.health?.reason ?? "it is starting"})`;
    // A container can also wait for a lock, without crashing.
    isLocked = (failure !== undefined || clock.monotonicMs() >= deadlineMs) && (await hasMetLock(context, live));
    return failure && (isLocked || hasFailed(failure, startedAtMs))
      ? { code: "NotReady", problem: cause }
      : (obstacle ?? "pending");
  };
  let outcome = await awaitOutcome(context, check, clock.monotonicMs() + quietMs);
  if (outcome === "pending") await context.report({ type: "progress", text: `waiting for ${name}: ${cause}` });
  if (outcome === "pending" || (outcome !== "ok" && outcome.mayBeTransient))
    outcome = await awaitOutcome(context, check, deadlineMs);
  if (outcome === "ok") return;
  const logLines = await lastLogLines(context, ref, {});
  const isUndone = (await listOldPods()).filter((pod) => !isStopping(pod)).length === uids.length;
  if (isUndone) await undoRestart(context, workload);
  const graceSeconds = podTemplateOf(object)?.spec.terminationGracePeriodSeconds ?? 30;
  const stopFirst = serviceCommand("restart", { name: project, namespace }, name, "--timeout", `${graceSeconds}`);
  const lines = [
    `${name} was not restarted${outcome === "pending" ? ` in ${humanDuration(timeoutMs)}` : ""}, because ${cause}${isLocked ? lockAdvice(name) : ""}`,
    ...failureDetails({ outcome: "failed", message: cause, logLines }),
    ...(isUndone ? ["The old container stays, and the new one is removed."] : []),
    ...(isLocked ? [`To stop the old one first, only this time, run: ${stopFirst}`] : []),
  ];
  throw new DeployError(lines.join("\n"), outcome === "pending" ? "NotReady" : outcome.code);
}

const isStopping = ({ metadata }: AnyObject) => metadata?.deletionTimestamp !== undefined;
