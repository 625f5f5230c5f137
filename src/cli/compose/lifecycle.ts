/** Stops, starts and restarts a project's workloads without its files. */

import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { deleteAndWait } from "../../deploy/execute/deletion.ts";
import { withLock } from "../../deploy/execute/lock.ts";
import { startPatch, stopPatch } from "../../deploy/execute/stopped.ts";
import { waitForOldWriters } from "../../deploy/execute/writers.ts";
import { deleteObject } from "../../deploy/objects.ts";
import { dependenciesOf } from "../../deploy/plan/usage.ts";
import { sleep } from "../../env/clock.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { hasCompleted } from "../../kinds/core/pod/compose_settings.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { stoppedKey } from "../../kinds/meta/compose_label.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { composeServiceLabel } from "../../kinds/storage/image_volumes.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../deploy_context.ts";
import { podSpecOf } from "../objects/pod_owner.ts";
import { type Container, listContainers, type Services } from "./containers.ts";
import { listObjects, type ProjectObject, type Target, workloadKinds } from "./target.ts";
import { containersIn, serviceNamesIn } from "./workload_fields.ts";

const lastApplied = "kubectl.kubernetes.io/last-applied-configuration";
/** On a stopped workload: the images that its containers ran (pinned_images.ts). */
export const lastImagesAnnotation = "compose.wherry.io/last-images";
const [pollMs, marginMs] = [250, 120_000];

export const workloadOf = ({ pod }: Container) => pod.metadata.labels?.[composeServiceLabel];

export const reportStep = (cli: Cli, what: string, name: string, step: string) => cli.warn(` ${what} ${name} ${step}`);

export function isStopped({ kind, object }: ProjectObject): boolean {
  if (kind === deploymentKind) return fieldOf(object, "spec", "replicas") === 0;
  if (kind === jobKind) return fieldOf(object, "spec", "suspend") === true;
  return podSpecOf(object)?.nodeSelector?.[stoppedKey] !== undefined;
}

export function isFinishedJob({ kind, object }: ProjectObject): boolean {
  const conditions = fieldOf(object, "status", "conditions");
  const isEnd = (one: unknown) =>
    /^(Complete|Failed)$/.test(`${fieldOf(one, "type")}`) && fieldOf(one, "status") === "True";
  return kind === jobKind && Array.isArray(conditions) && conditions.some(isEnd);
}

/** Groups in start order. A workload depends only on those of earlier groups. */
export function inStartOrder(workloads: readonly ProjectObject[]): ProjectObject[][] {
  if (workloads.length === 0) return [];
  const isWaiting = (one: ProjectObject) => workloads.some(({ name }) => name in dependenciesOf(one.object));
  const first = workloads.filter((one) => !isWaiting(one));
  return first.length === 0 ? [[...workloads]] : [first, ...inStartOrder(workloads.filter(isWaiting))];
}

async function patch(cli: Cli, { kind, namespace, name }: ProjectObject, body: unknown): Promise<void> {
  const { api } = await cli.session();
  const contentType = "application/strategic-merge-patch+json";
  await api.json({ method: "PATCH", path: resourcePath(kind, namespace, name), contentType, body });
}

/** Resolves when the workload has no pod that runs. `graceSeconds` shortens the time that containers get. */
async function awaitStopped(cli: Cli, target: Target, workload: ProjectObject, graceSeconds?: number) {
  const { clock } = cli.env;
  const ownSeconds = Number(podSpecOf(workload.object)?.terminationGracePeriodSeconds ?? 30);
  const untilMs = clock.monotonicMs() + ownSeconds * 1000 + marginMs;
  for (;;) {
    const pods = (await listContainers(cli, target))
      .filter((one) => workloadOf(one) === workload.name)
      .map(({ pod }) => pod)
      .filter(({ metadata, status }) => metadata.deletionTimestamp || !/^(Succeeded|Failed)$/.test(`${status.phase}`));
    if (pods.length === 0) return;
    // 0 would remove the pod from the API while its containers still run.
    const grace = Math.max(1, graceSeconds ?? Number.POSITIVE_INFINITY);
    for (const { metadata } of pods.filter((pod) => (pod.metadata.deletionGracePeriodSeconds ?? 0) > grace)) {
      const pod = { kind: podKind, namespace: target.namespace, name: metadata.name };
      await deleteObject((await cli.session()).api, pod, { grace }).catch(ignoreNotFound);
    }
    if (clock.monotonicMs() > untilMs)
      throw new Error(
        `the pods of ${workload.name} have not stopped, perhaps because their node is down. For details, run: wherry get pods -o wide -n ${target.namespace}`,
      );
    await sleep(clock, pollMs);
  }
}

export function ignoreNotFound(error: unknown): void {
  if (!isNotFound(error)) throw error;
}

/** A pod's grace period can be shortened after it was deleted, but not extended. */
export function checkGracePeriod(workloads: readonly ProjectObject[], graceSeconds: number | undefined): void {
  for (const { name, object } of workloads) {
    const own = podSpecOf(object)?.terminationGracePeriodSeconds ?? 30;
    if (graceSeconds !== undefined && graceSeconds > own)
      throw new Error(
        `--timeout cannot exceed the ${own} s that ${name} has to shut down, so nothing was changed. Set stop_grace_period in the Compose file`,
      );
  }
}

/** Stops the workloads, each before those that it depends on. */
export async function stopWorkloads(
  cli: Cli,
  target: Target,
  workloads: readonly ProjectObject[],
  graceSeconds?: number,
): Promise<void> {
  const running = workloads.filter((one) => !isStopped(one) && !isFinishedJob(one));
  checkGracePeriod(running, graceSeconds);
  const all = await listContainers(cli, target);
  const stop = async (workload: ProjectObject) => {
    const { kind, name, object } = workload;
    const containers = all
      .filter((one) => workloadOf(one) === name && one.imageId !== "" && one.state !== "removing")
      .map(({ name, pod, imageId }) => ({ name, node: pod.spec.nodeName, id: imageId }));
    const images = JSON.stringify({ generation: object.metadata?.generation ?? 0, containers });
    const stopping = anyObject(stopPatch({ ...object, kind: kind.kind }));
    const annotations = { ...stopping.metadata?.annotations, [lastImagesAnnotation]: images };
    await reportStep(cli, "Service", name, "Stopping");
    await patch(cli, workload, { ...stopping, metadata: { annotations } });
    await awaitStopped(cli, target, workload, graceSeconds);
    await reportStep(cli, "Service", name, "Stopped");
  };
  for (const group of inStartOrder(running).reverse()) await Promise.all(group.map(stop));
}

/** Undoes `stopWorkloads`, without waiting. */
export async function resume(cli: Cli, workload: ProjectObject): Promise<void> {
  const live = { ...workload.object, kind: workload.kind.kind };
  await waitForOldWriters(await deployContext(cli), { ...workload, object: live }, live);
  await patch(cli, workload, startPatch(live) ?? {});
}

/** Keeps a deploy from changing the project while `work` does. */
export async function withProjectLock(cli: Cli, target: Target, work: (signal?: AbortSignal) => Promise<void>) {
  await withLock(await deployContext(cli), target, ({ signal }) => work(signal));
}

function appliedForm(object: AnyObject): AnyObject | undefined {
  const text = object.metadata?.annotations?.[lastApplied];
  return text === undefined ? undefined : anyObject(JSON.parse(text));
}

/** Replaces the workload's pods, without waiting. `images` replaces the images of containers until the next `up`. */
export async function replacePods(
  cli: Cli,
  workload: ProjectObject,
  images: ReadonlyMap<string, string> = new Map(),
): Promise<void> {
  const { kind, namespace, name, object } = workload;
  const { api } = await cli.session();
  // A Job that an earlier restart has pinned keeps that image.
  const spec = podSpecOf(object);
  const changes = (["containers", "initContainers"] as const).flatMap((key) => {
    const list = (spec?.[key] ?? []).map((one) => ({ name: one.name, image: images.get(one.name) ?? one.image }));
    return list.length === 0 ? [] : [[key, list] as const];
  });
  if (kind === jobKind) {
    // A Job cannot run twice, and the stored one has fields that belong to its UID.
    const applied = appliedForm(object);
    if (applied === undefined) throw new Error(`cannot run ${name} again without its file: use wherry compose up`);
    const annotations = { ...applied.metadata?.annotations, [lastApplied]: JSON.stringify(applied) };
    const pinned = changes.flatMap(([, list]) => list);
    for (const container of containersIn(applied))
      Object.assign(
        container,
        pinned.find((one) => one.name === container.name),
      );
    await deleteAndWait(await deployContext(cli), { ...workload, object: { ...object, kind: kind.kind } });
    const body = { ...applied, metadata: { ...applied.metadata, annotations } };
    return void (await api.json({ method: "POST", path: resourcePath(kind, namespace), body }));
  }
  // With fractions, so that a second restart within a second changes the template too.
  const annotations = { "kubectl.kubernetes.io/restartedAt": new Date(cli.env.clock.now()).toISOString() };
  await patch(cli, workload, { spec: { template: { metadata: { annotations }, spec: Object.fromEntries(changes) } } });
}

/** Services that share a network share a pod, which stops and starts as a whole. */
export async function noteSharedPods(cli: Cli, { selected, selectedWorkloads, nameOf }: Services): Promise<void> {
  for (const { name, object } of selectedWorkloads)
    for (const other of serviceNamesIn(object).filter((one) => !selected.has(one)))
      await cli.warn(`note: this also affects ${nameOf(other)}, because it runs in the pod of ${nameOf(name)}`);
}

/** Whether none of the services runs or is about to run. `containers` are theirs. */
export async function haveAllExited(
  cli: Cli,
  target: Target,
  services: ReadonlySet<string>,
  containers: readonly Container[],
): Promise<boolean> {
  if (containers.some(({ state }) => state !== "exited")) return false;
  const isDone = ({ name }: ProjectObject) =>
    containers.some((one) => workloadOf(one) === name && !one.pod.metadata.deletionTimestamp && hasCompleted(one.pod));
  return (await listObjects(cli, target, workloadKinds))
    .filter(({ object }) => serviceNamesIn(object).some((name) => services.has(name)))
    .every((workload) => isStopped(workload) || isFinishedJob(workload) || isDone(workload));
}
