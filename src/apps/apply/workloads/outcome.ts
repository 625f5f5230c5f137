/** Checks the result of an apply: whether its hosts and ports are served, and its services have started. */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readList } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { whyCommand } from "../../../health/diagnosis/command_text.ts";
import { isWaitingToStart } from "../../../health/diagnosis/pod_view.ts";
import { termsFor } from "../../../health/diagnosis/terms.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { hostReleaseDelayMinutes } from "../../../wherry_api/networking/host_record.ts";
import { awaitedAnnotation, isAwaitedByDeploy, sandboxChangedAt } from "../../../wherry_api/node/memory_short.ts";
import { type DeployContext, detailsHint } from "../../model/api/context.ts";
import { type Manifest, podSpecOf, refOf } from "../../model/objects/manifest.ts";
import { isComposeWorkloadKind } from "../../model/objects/workloads.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readWorkloads } from "../../model/readiness/workloads.ts";
import { ingressOrServiceOutcome, ingressOrServiceTimeoutMs, type Outcome } from "./ingress_service_outcome.ts";

export type Workload = Pick<Manifest, "kind" | "namespace" | "name" | "object">;

const pollMs = 500;
export const transientProblemGraceMs = 15_000;
const timeoutMs = 60_000;

/** Returns undefined if the workload does not exist. */
export async function judgeWorkload({ api, clock }: DeployContext, workload: Workload) {
  const [live] = await readWorkloads(api, [refOf(workload)], clock.now());
  return live && { ...readinessOf(live, clock.now()), pods: live.currentPods ?? [] };
}

/** Asks the nodes to start these pods now, if they wait for their turn. Without the right to patch them, they wait. */
export async function skipRestartQueue({ api, clock }: DeployContext, pods: readonly Observed<Pod>[]): Promise<void> {
  for (const pod of pods.filter((one) => isWaitingToStart(one, clock.now()) && !isAwaitedByDeploy(one))) {
    const path = resourcePath(podKind, pod.metadata.namespace, pod.metadata.name);
    const body = { metadata: { annotations: { [awaitedAnnotation]: sandboxChangedAt(pod) } } };
    await api.json({ method: "PATCH", path, contentType: "application/merge-patch+json", body }).catch(() => undefined);
  }
}

/** Whether the workload's containers have started, which is what `docker compose up -d` waits for. */
export async function workloadOutcome(context: DeployContext, manifest: Workload): Promise<Outcome> {
  const { stage = "idle", obstacle, pods = [] } = (await judgeWorkload(context, manifest)) ?? {};
  await skipRestartQueue(context, pods);
  if (obstacle !== undefined || stage === "pending") return obstacle ?? "pending";
  const hasHostPorts = podSpecOf(manifest.object)?.containers.some(({ ports }) =>
    ports?.some(({ hostPort }) => hostPort),
  );
  return hasHostPorts && pods.length > 0 ? hostPortOutcome(context, manifest, pods) : "ok";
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
  const problem = `${conflict.message}. After you free the port, delete the pod ${conflict.involvedObject.name}`;
  return { code: "PortTaken", problem };
}

/**
 * Polls `check` until the outcome is known. A possibly transient problem (`mayBeTransient`) is returned only after it
 * has lasted for `transientProblemGraceMs`.
 */
export async function awaitOutcome<Problem extends { readonly problem: string; readonly mayBeTransient?: boolean }>(
  context: DeployContext,
  check: () => Promise<"ok" | "pending" | Problem>,
  deadlineMs: number,
): Promise<"ok" | "pending" | Problem> {
  const { clock } = context;
  let problemSinceMs: number | undefined;
  for (let round = 1; ; round++) {
    // The time is read first, so that a stall cannot make an early result count as a late one.
    const nowMs = clock.monotonicMs();
    const outcome = await check();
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

const isBeingReleased = (outcome: Outcome): outcome is Exclude<Outcome, string> =>
  typeof outcome !== "string" && outcome.isBeingReleased === true;

/**
 * Reports an error for each Ingress host or Service port that is already in use elsewhere. If `isChanged` returns true
 * for an object, the object is polled until its result is known. Other objects are checked only once. It waits for a
 * host that a removed app has left behind.
 */
export async function reportHostAndPortConflicts<T extends Workload>(
  context: DeployContext,
  manifests: readonly T[],
  isChanged: (manifest: T) => boolean,
): Promise<void> {
  const deadlineMs = context.clock.monotonicMs() + ingressOrServiceTimeoutMs;
  const releaseDeadlineMs = deadlineMs + (hostReleaseDelayMinutes + 0.5) * 60_000;
  for (const manifest of manifests) {
    const check = () => ingressOrServiceOutcome(context.api, refOf(manifest));
    let outcome = isChanged(manifest) ? await awaitOutcome(context, check, deadlineMs) : await check();
    if (isBeingReleased(outcome)) await context.report(noteOf`WaitingForRelease: waiting, because ${outcome.problem}`);
    while (isBeingReleased(outcome) && context.clock.monotonicMs() < releaseDeadlineMs)
      outcome = await awaitOutcome(context, check, releaseDeadlineMs);
    if (typeof outcome === "string") continue;
    const { ingress, service } = termsFor(manifest.object.metadata?.labels);
    const noun = { Ingress: ingress, Service: service }[manifest.kind.kind] ?? manifest.kind.kind;
    const text = `${noun} ${manifest.name}: ${outcome.problem}`;
    await context.report({ type: "error", code: outcome.code, text });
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
      const pods = (await judgeWorkload(context, workload))?.pods ?? [];
      for (const { involvedObject, message } of events)
        if (pods.some(({ metadata }) => metadata.uid === involvedObject.uid))
          await context.report(
            noteOf`DataLost: ${workload.name} has lost data: ${message}. To get the data back from a backup, use wherry restore`,
          );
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
  for (const [at, { name, namespace, object }] of watched.entries()) {
    const outcome = outcomes[at] ?? "ok";
    const hint = detailsHint(context, whyCommand(name.replace(/-published$/, ""), namespace, object));
    if (outcome === "pending") await context.report(noteOf`NotStartedYet: ${name} has not started yet${hint}`);
    if (typeof outcome === "string") continue;
    const text = `${name}: ${outcome.problem.replace(/\.\s*$/, "")}${hint}`;
    await context.report({ type: "error", code: outcome.code, text });
  }
  await reportMissingImageVolumeData(
    context,
    watched.filter(({ kind }) => isComposeWorkloadKind(kind)),
  );
  return outcomes.every((outcome) => typeof outcome === "string");
}
