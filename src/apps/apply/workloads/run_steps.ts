/** Stops and starts individual Compose workloads. The steps are planned in plan/run_state.ts. */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { lastImagesAnnotation, stoppedByDeploy } from "../../../wherry_api/deploy/compose_label.ts";
import { exactImagesOf } from "../../../wherry_api/deploy/exact_images.ts";
import { type DeployContext, detailsHint } from "../../model/api/context.ts";
import { withExactImages } from "../../model/objects/exact_images.ts";
import { templateOf } from "../../model/objects/fields.ts";
import type { LiveObject, Target } from "../../model/objects/manifest.ts";
import { isFinished, startPatch, stopPatch } from "../../model/objects/stopped.ts";
import { isOwnedBy, podTemplateOf } from "../../model/objects/usage.ts";
import { containersOf, isKind } from "../../model/objects/workloads.ts";
import { lastApplied, lastAppliedAnnotation } from "../../model/patch/last_applied.ts";
import { withTimeLimit } from "../../plan/facts/release_command.ts";
import type { RunStep } from "../../plan/run_state.ts";
import { deleteAndWait, shortenPodGracePeriods } from "./deletion.ts";
import { flushLog } from "./flush.ts";
import { stopTimeoutMs, waitForOldVolumeWriters } from "./writers.ts";

type StepOf<Type extends RunStep["type"]> = Extract<RunStep, { readonly type: Type }>;

const pollMs = 250;
const restartedAtAnnotation = "kubectl.kubernetes.io/restartedAt";

/**
 * Returns a pod template patch that triggers a rollout restart. The timestamp includes milliseconds, so that two
 * restarts within one second both take effect.
 */
export const restartTemplatePatch = (clock: Clock) => ({
  metadata: { annotations: { [restartedAtAnnotation]: new Date(clock.now()).toISOString() } },
});

/** Gives the workload back the pod template that `workload.object` has from before its restart. */
export function undoRestart(context: DeployContext, workload: LiveObject): Promise<void> {
  const before = templateOf(workload.object)?.metadata?.annotations?.[restartedAtAnnotation];
  const metadata = { annotations: { [restartedAtAnnotation]: before ?? null } };
  const template = { metadata, spec: containerImagesPatch(workload.object, new Map()) };
  return patchWorkload(context, workload, { spec: { template } });
}

export async function patchWorkload(
  { api }: DeployContext,
  { kind, namespace, name }: Target,
  body: unknown,
): Promise<void> {
  const contentType = "application/strategic-merge-patch+json";
  if (body !== undefined)
    await api.json({ method: "PATCH", path: resourcePath(kind, namespace, name), contentType, body });
}

export async function stopWorkload(
  context: DeployContext,
  { target, images }: StepOf<"stop">,
  graceSeconds: number | undefined,
): Promise<void> {
  await flushLog(context, target);
  const patchToStop = stopPatch(target.object);
  const lastImagesJson = JSON.stringify({ generation: target.object.metadata?.generation ?? 0, containers: images });
  const annotations = { ...patchToStop?.metadata?.annotations, [lastImagesAnnotation]: lastImagesJson };
  // `patchToStop` is undefined if the workload is already stopped. In that case, keep the last-images annotation that
  // the earlier stop wrote.
  const isTemporary = target.object.metadata?.annotations?.[lastImagesAnnotation] === stoppedByDeploy;
  if (patchToStop !== undefined || isTemporary)
    await patchWorkload(context, target, { ...patchToStop, metadata: { annotations } });
  const done = new AbortController();
  const gracePeriodLoop =
    graceSeconds !== undefined && shortenPodGracePeriods(context, target, graceSeconds, done.signal);
  try {
    await waitUntilStopped(context, target);
  } finally {
    done.abort();
    await gracePeriodLoop;
  }
}

export async function waitUntilStopped(context: DeployContext, workload: LiveObject): Promise<void> {
  const { api, clock, signal } = context;
  const { namespace, name, object } = workload;
  const deadlineMs = clock.monotonicMs() + stopTimeoutMs(object);
  while (clock.monotonicMs() < deadlineMs) {
    const pods = (await readAnyList(api, podKind, namespace, {})).items.filter((pod) => isOwnedBy(pod, object));
    if (pods.every((pod) => isFinished(pod) && pod.metadata?.deletionTimestamp === undefined)) return;
    await sleep(clock, pollMs, signal);
    signal?.throwIfAborted();
  }
  throw new Error(
    `the containers of ${name} have not stopped, perhaps because their server is down${detailsHint(context, `wherry get pods -o wide -n ${namespace}`)}`,
  );
}

/**
 * Starts the workload without waiting for its pods. `images` contains image overrides by container name. They are
 * written into the pod template, and last until the next deploy.
 */
export async function startWorkload(
  context: DeployContext,
  { target, replacesPods }: StepOf<"start">,
  images: ReadonlyMap<string, string>,
): Promise<void> {
  const { kind, namespace, name } = target;
  // Read the workload again, because an earlier step may have stopped it.
  const found = await findObject(context.api, resourcePath(kind, namespace, name));
  if (found === undefined) throw new Error(`${name} was not started, because it has been deleted`);
  const live = { ...target, object: { ...found, kind: kind.kind } };
  const mustReplacePods = replacesPods || containersOf(live.object).some((one) => images.has(one.name));
  if (mustReplacePods && isKind(live, "Job")) return recreateJob(context, live, images);
  const patchToStart = startPatch(live.object);
  if (patchToStart !== undefined) await waitForOldVolumeWriters(context, live, live.object);
  if (mustReplacePods) {
    const template = { ...restartTemplatePatch(context.clock), spec: containerImagesPatch(live.object, images) };
    await patchWorkload(context, live, { spec: { template } });
  }
  await patchWorkload(context, live, patchToStart);
}

function containerImagesPatch(workload: AnyObject, images: ReadonlyMap<string, string>) {
  const lists = (["containers", "initContainers"] as const).flatMap((key) => {
    const containers = podTemplateOf(workload)?.spec[key] ?? [];
    const list = containers.map(({ name, image }) => ({ name, image: images.get(name) ?? image }));
    return list.length === 0 ? [] : [[key, list] as const];
  });
  return Object.fromEntries(lists);
}

/**
 * Deletes the Job and creates it again from its last applied configuration. The live Job cannot be copied, because its
 * generated selector and labels contain the old UID.
 */
async function recreateJob(
  context: DeployContext,
  job: LiveObject,
  images: ReadonlyMap<string, string>,
): Promise<void> {
  const original = lastApplied(job.object);
  if (original === undefined) throw new Error(`${job.name} cannot run again without its file. Use: wherry compose up`);
  const applied = anyObject(original);
  const annotations = { ...applied.metadata?.annotations, [lastAppliedAnnotation]: JSON.stringify(applied) };
  // Prefer the live Job's images to those in the last applied configuration, because an earlier restart may have
  // overridden them.
  const imagesByContainer = new Map(
    containersOf(job.object).map(({ name, image }) => [name, images.get(name) ?? image]),
  );
  for (const container of containersOf(applied))
    Object.assign(container, { image: imagesByContainer.get(container.name) ?? container.image });
  await deleteAndWait(context, job);
  await waitForOldVolumeWriters(context, job, undefined);
  const body = withExactImages(
    withTimeLimit({ ...applied, metadata: { ...applied.metadata, annotations } }),
    exactImagesOf(job.object),
  );
  await context.api.json({ method: "POST", path: resourcePath(job.kind, job.namespace), body });
}
