/** Collects the logs of the containers that a release replaces or that fail, before their pods are deleted. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { abortAfter } from "../../../env/clock.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { ObjectRef } from "../../model/objects/manifest.ts";
import { findByKindAndName } from "../../model/objects/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { addContainerLogs, readLogs } from "../../model/releases/content.ts";
import { containerStatuses, currentPodsOf, listWorkloads } from "../../model/releases/pods.ts";
import { type ContainerLog, maxContainerLogs, maxLogLines } from "../../model/releases/saved_logs.ts";
import { maskedLog } from "../workloads/pod_logs.ts";

type Context = Pick<DeployContext, "api" | "clock">;

const timeoutMs = 5000;

/** Leaves out the logs that cannot be read in time, because that must not fail or delay a deploy. */
export async function readContainerLogs({ api, clock }: Context, pods: readonly AnyObject[], hasFailed: boolean) {
  const timeout = abortAfter(clock, timeoutMs);
  const containers = pods.flatMap((pod) => containerStatuses(pod).map((status) => ({ pod, status })));
  const logs = containers.slice(0, maxContainerLogs).map(async ({ pod, status }): Promise<ContainerLog[]> => {
    const container = status.name;
    const read = (previous?: "true") =>
      Array.fromAsync(maskedLog(api, pod, { container, tailLines: maxLogLines, previous }, timeout.signal));
    // The cause of a crash is in the run before the current one.
    const isRestarted = status.state?.running && status.restartCount;
    const earlier = isRestarted ? await read("true").catch(() => []) : [];
    const lines = await read().catch(() => undefined);
    return lines ? [{ pod: pod.metadata?.name ?? "", container, hasFailed, lines: [...earlier, ...lines] }] : [];
  });
  return (await Promise.all(logs).finally(timeout.cancel)).flat();
}

/** Stores the logs of the workloads' current pods in the release, once for each pod. Never throws. */
export async function keepFailedLogs(
  context: Context,
  id: DeploymentId,
  number: number,
  workloads: readonly ObjectRef[],
  isFailed: (pod: AnyObject) => boolean = () => true,
): Promise<void> {
  const { api } = context;
  try {
    const { containerLogs } = await readLogs(api, id, number);
    const { objects } = await listWorkloads(api, id.namespace);
    const pods = workloads
      .flatMap(({ kind, namespace, name }) => findByKindAndName(objects, kind, namespace, name) ?? [])
      .flatMap((workload) => currentPodsOf(objects, workload))
      .filter(isFailed)
      .filter(({ metadata }) => !containerLogs.some(({ pod }) => pod === metadata?.name));
    const logs = await readContainerLogs(context, pods, true);
    if (logs.length > 0) await addContainerLogs(api, id, number, logs);
  } catch {
    // The release's own failure is what the caller reports.
  }
}
