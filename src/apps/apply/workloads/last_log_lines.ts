import { abortAfter, sleep } from "../../../env/clock.ts";
import { withShortStacks } from "../../../health/diagnosis/stack_frames.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { type ContainerStatus, phaseOf } from "../../model/objects/fields.ts";
import type { ObjectRef } from "../../model/objects/manifest.ts";
import { findByKindAndName } from "../../model/objects/workloads.ts";
import { containerStatuses, currentPodsOf, listWorkloads } from "../../model/releases/pods.ts";
import { maskedLog } from "./pod_logs.ts";

const linesRead = 1000;
const maxLineLength = 300;
const timeoutMs = 10_000;
const statusDelayMs = 700;

/**
 * Returns the last log lines of the workload's least healthy container, with Secret values and `variables` masked.
 * Returns no lines if the log or the pod's Secrets cannot be read.
 */
export async function lastLogLines(
  context: DeployContext,
  { kind, namespace = "", name }: ObjectRef,
  variables: Readonly<Record<string, string>>,
  maxLines = 10,
) {
  const { api, clock } = context;
  const timeout = abortAfter(clock, timeoutMs);
  const read = async () => {
    const { objects } = await listWorkloads(api, namespace);
    const workload = findByKindAndName(objects, kind, namespace, name);
    const containers = (workload === undefined ? [] : currentPodsOf(objects, workload)).flatMap((pod) =>
      containerStatuses(pod).map((status) => ({ pod, status })),
    );
    const [worstContainer] = containers.toSorted((a, b) => failureRank(b.status) - failureRank(a.status));
    if (worstContainer === undefined) return { lines: [] };
    const { pod, status } = worstContainer;
    const hasEnded = status.state?.terminated !== undefined;
    const previous = !hasEnded && status.lastState?.terminated !== undefined ? "true" : undefined;
    const options = { container: status.name, tailLines: linesRead, variables, previous } as const;
    const lines = await Array.fromAsync(maskedLog(api, pod, options, timeout.signal));
    return { lines, previous, mayRestart: hasEnded && phaseOf(pod) === "Running" };
  };
  try {
    const first = await read();
    // The status follows a restart with a delay, so those lines may be from the next run already.
    const second = first.mayRestart ? await sleep(clock, statusDelayMs).then(read) : undefined;
    return withShortStacks(second?.previous ? second.lines : first.lines)
      .slice(-maxLines)
      .map((line) => line.slice(0, maxLineLength));
  } catch {
    return [];
  } finally {
    timeout.cancel();
  }
}

const restartsOf = (status: ContainerStatus | undefined) => status?.restartCount ?? 0;

/** Returns 2 for a container that has restarted or failed, 1 if it is running but not ready, and otherwise 0. */
function failureRank(status: ContainerStatus): number {
  if (restartsOf(status) > 0 || status.state?.terminated?.exitCode) return 2;
  return status.state?.running && !status.ready ? 1 : 0;
}
