/** Stops and starts a whole project without its files, in the order of its dependencies. */
import { resourcePath } from "../client/rest/api_connection.ts";
import { readAnyList } from "../client/rest/object.ts";
import { objectName } from "../compose/names.ts";
import { sleep } from "../env/clock.ts";
import { daemonSetKind } from "../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../kinds/apps/deployment.ts";
import { jobKind } from "../kinds/batch/job.ts";
import { sharesData } from "../kinds/core/pod/writable_data.ts";
import { podKind } from "../kinds/core/pod.ts";
import { composeProjectLabel } from "../kinds/meta/compose_label.ts";
import { fieldOf } from "../lib/record.ts";
import { type DeployContext, DeployError } from "./context.ts";
import { waitForDependencies } from "./execute/dependencies.ts";
import { withLock } from "./execute/lock.ts";
import { reportOutcomes } from "./execute/outcome.ts";
import { startPatch, stopPatch } from "./execute/stopped.ts";
import { dataOf, stopTimeoutMs, waitForOldWriters } from "./execute/writers.ts";
import { keyOf, refOf } from "./manifest.ts";
import type { LiveObject } from "./plan/plan.ts";
import { dependenciesOf, isOwnedBy } from "./plan/usage.ts";
import { readRecord } from "./record/store.ts";
import { isActive, targetKey } from "./record/workloads.ts";
import type { ProjectRequest } from "./route/protocol.ts";
import { checkStart } from "./start_check.ts";

const pollMs = 250;

/** Resolves when no pod of the project runs. */
export function stopProject(given: DeployContext, request: ProjectRequest): Promise<void> {
  return withLock(given, { namespace: request.namespace, name: request.project }, async (context) => {
    for (const group of (await startOrder(context, request)).reverse())
      await Promise.all(
        group.map(async (workload) => {
          await patch(context, workload, stopPatch(workload.object));
          await waitUntilStopped(context, workload);
        }),
      );
  });
}

/** Resolves to false if a service did not start, and rejects if a dependency is not met. */
export async function startProject(given: DeployContext, request: ProjectRequest): Promise<boolean> {
  const started = await withLock(given, { namespace: request.namespace, name: request.project }, async (context) => {
    const workloads = await withoutReplaced(context, request, (await startOrder(context, request)).flat());
    const stopped = workloads.filter(({ object }) => startPatch(object) !== undefined);
    await checkStart(context.api, { namespace: request.namespace, name: request.project }, stopped);
    for (const workload of stopped) {
      const needs = await waitForDependencies(context, workload, workloads, new Map());
      if (needs !== "met")
        throw new Error(`${workload.name} was not started because ${needs.failed} ${needs.problem ?? "failed"}`);
      await waitForOldWriters(context, workload, workload.object);
      await patch(context, workload, startPatch(workload.object));
    }
    return stopped;
  });
  return reportOutcomes(given, started);
}

/** Leaves out each idle workload that has left the files, if it would write to the data of one that has not. */
export async function withoutReplaced<T extends LiveObject>(
  { api, report }: DeployContext,
  { namespace, project }: ProjectRequest,
  workloads: readonly T[],
): Promise<T[]> {
  const record = await readRecord(api, { type: "compose", name: project, namespace });
  const orphans = new Set(record?.objects.filter(({ isOrphan }) => isOrphan).map(keyOf));
  const isOrphan = (one: T) => orphans.has(targetKey(one));
  const written = ({ kind, object }: T) => dataOf({ ...object, kind: kind.kind });
  const kept: T[] = [];
  for (const one of workloads) {
    const successor =
      isOrphan(one) && !isActive(one)
        ? workloads.find((other) => !isOrphan(other) && sharesData(written(one), written(other)))
        : undefined;
    if (successor === undefined) kept.push(one);
    else {
      const text = `${one.name} is not started, because it is no longer in the files, and ${successor.name} has its data`;
      await report({ type: "note", text });
    }
  }
  return kept;
}

/** The project's workloads in groups, each of which depends only on earlier ones. */
async function startOrder({ api }: DeployContext, { namespace, project }: ProjectRequest): Promise<LiveObject[][]> {
  const labelSelector = `${composeProjectLabel}=${objectName(project)}`;
  const lists = [deploymentKind, daemonSetKind, jobKind].map(async (kind) => {
    const { items } = await readAnyList(api, kind, namespace, { labelSelector });
    return items.map((object): LiveObject => ({ kind, namespace, name: object.metadata?.name ?? "", object }));
  });
  let rest = (await Promise.all(lists)).flat();
  if (rest.length === 0) throw new DeployError(`the project ${project} has no services in the namespace ${namespace}`);
  const groups: LiveObject[][] = [];
  while (rest.length > 0) {
    const free = rest.filter(({ object }) => !rest.some(({ name }) => Object.hasOwn(dependenciesOf(object), name)));
    const group = free.length > 0 ? free : rest;
    groups.push(group);
    rest = rest.filter((one) => !group.includes(one));
  }
  return groups;
}

async function patch(context: DeployContext, workload: LiveObject, body: unknown): Promise<void> {
  if (body === undefined) return;
  const path = resourcePath(workload.kind, workload.namespace, workload.name);
  await context.api.json({ method: "PATCH", path, contentType: "application/strategic-merge-patch+json", body });
  await context.report({ type: "object", object: refOf(workload), action: "configured" });
}

async function waitUntilStopped({ api, clock, signal }: DeployContext, workload: LiveObject): Promise<void> {
  const { namespace, name, object } = workload;
  const untilMs = clock.monotonicMs() + stopTimeoutMs(object);
  while (clock.monotonicMs() < untilMs) {
    const pods = (await readAnyList(api, podKind, namespace, {})).items.filter((pod) => isOwnedBy(pod, object));
    if (pods.every((pod) => /^(Succeeded|Failed)$/.test(String(fieldOf(pod, "status", "phase"))))) return;
    await sleep(clock, pollMs, signal);
    signal?.throwIfAborted();
  }
  throw new Error(`the pods of ${name} have not stopped, perhaps because their node is down`);
}
