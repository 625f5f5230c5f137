/**
 * Records why this node's containers exited, with their last log lines. The record goes into the store, so that all
 * servers have it even if the pod or the node is lost.
 */

import { TtlLeases } from "../../api/registry/storage/ttl_leases.ts";
import type { Client } from "../../client/client.ts";
import type { Informer } from "../../client/informer.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { terminationText } from "../../health/diagnosis/exit_code.ts";
import { linesToRead, logExcerpt } from "../../health/diagnosis/log_excerpt.ts";
import {
  containerStatusesOf,
  lastTermination,
  type ReadonlyContainerStatus,
  wasInterrupted,
} from "../../health/diagnosis/pod_view.ts";
import type { HistoryEvent } from "../../health/history/history_event.ts";
import { historyRecordPrefix, retentionSeconds, storeHistoryRecord } from "../../health/history/recent_events.ts";
import { IncidentStore } from "../../health/incidents/incident_store.ts";
import { recordContainerFault } from "../../health/incidents/record_faults.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { keyBytes } from "../../store/bytes.ts";
import type { Store } from "../../store/store.ts";
import { isRunPod } from "../../wherry_api/access/runs.ts";
import { crashReason } from "../../wherry_api/cluster/event_history.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";

export interface CrashLogOptions extends Pick<Env, "clock" | "log"> {
  readonly pods: Informer<Pod>;
  readonly kubelet: Pick<KubeletLink, "logs">;
  readonly client: Pick<Client, "list">;
  readonly store: Store;
  readonly nodeName: string;
}

const maxLineLength = 300;
const readTimeoutMs = 10_000;

/** Watches the node's pods and records their container crashes, until `signal` is aborted. */
export function recordCrashLogs(options: CrashLogOptions, signal: AbortSignal): Promise<void> {
  const { clock, log, pods, store } = options;
  const leases = new TtlLeases(store, clock);
  const incidents = new IncidentStore(store, clock);
  let queue: Promise<void> = Promise.resolve();
  const onPodChange = (pod: Observed<Pod>, previousPod?: Observed<Pod>) => {
    for (const crash of newCrashes(pod, previousPod, clock.now() - retentionSeconds * 1000))
      queue = queue
        .then(() => (signal.aborted ? undefined : recordCrash(options, leases, incidents, pod, crash, signal)))
        .catch((error: unknown) =>
          log.debug("cannot record a container's last log lines in the event history", { error: describeError(error) }),
        );
  };
  pods.on({ add: (pod) => onPodChange(pod), update: onPodChange });
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve(queue), { once: true }));
}

/**
 * Returns the statuses of the containers that show a failure in `pod` that `previousPod` did not show. Ignores failures
 * that happened before `sinceMs`, and pods that are being deleted.
 */
function newCrashes(
  pod: Observed<Pod>,
  previousPod: Observed<Pod> | undefined,
  sinceMs: number,
): ReadonlyContainerStatus[] {
  if (pod.metadata.deletionTimestamp !== undefined) return [];
  const previousStatuses = previousPod && containerStatusesOf(previousPod);
  return containerStatusesOf(pod).filter((status) => {
    const termination = lastTermination(status);
    if (termination === undefined || termination.exitCode === 0 || (timeMs(termination.finishedAt) ?? 0) < sinceMs)
      return false;
    const old = previousStatuses?.find(({ name }) => name === status.name);
    return old === undefined || lastTermination(old)?.containerID !== termination.containerID;
  });
}

async function recordCrash(
  options: CrashLogOptions,
  leases: TtlLeases,
  incidents: IncidentStore,
  pod: Observed<Pod>,
  status: ReadonlyContainerStatus,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, nodeName, store } = options;
  const termination = lastTermination(status);
  if (termination === undefined) return;
  const { namespace = "default", name, uid } = pod.metadata;
  const key = keyBytes(`${historyRecordPrefix}${uid}/${status.name}`);
  const finishedMs = timeMs(termination.finishedAt) ?? clock.now();
  const { kvs } = await store.range({ key, serializable: true });
  const existingEvent = kvs[0] && (JSON.parse(new TextDecoder().decode(kvs[0].value)) as HistoryEvent);
  // After this process restarts, the informer delivers every pod again, so this crash may already be recorded.
  if (existingEvent !== undefined && existingEvent.lastMs >= finishedMs) return;
  if (!wasInterrupted(pod, status))
    await recordContainerFault({ incidents, client }, pod, status.name, finishedMs, termination);
  const event: HistoryEvent = {
    namespace,
    kind: "Pod",
    name,
    // The equivalent of an Event's `involvedObject.fieldPath`.
    part: `spec.containers{${status.name}}`,
    type: "Warning",
    reason: crashReason,
    message: `the container ${status.name} exited: ${terminationText(termination)}`,
    by: `kubelet/${nodeName}`,
    firstMs: existingEvent?.firstMs ?? finishedMs,
    lastMs: finishedMs,
    uid: `${uid}/${status.name}`,
    count: Math.max(1, status.restartCount + (status.state?.terminated === undefined ? 0 : 1)),
    // `before` counts the occurrences from earlier Event objects. It is 0 because `count` already covers all crashes.
    before: 0,
    lastLines: await readLastLines(options, { namespace, name, uid }, status, signal).catch(() => []),
    isRun: isRunPod(pod.metadata),
  };
  await storeHistoryRecord(store, leases, event);
}

async function readLastLines(
  { clock, kubelet }: CrashLogOptions,
  pod: { readonly namespace: string; readonly name: string; readonly uid: string },
  status: ReadonlyContainerStatus,
  signal: AbortSignal,
): Promise<string[]> {
  const request = {
    pod,
    container: status.name,
    follow: false,
    previous: status.state?.terminated === undefined,
    timestamps: false,
    tailLines: linesToRead,
    limitBytes: 1024 * 1024,
  };
  const timeout = abortAfter(clock, readTimeoutMs);
  try {
    const decoder = new TextDecoder();
    let text = "";
    const chunks = await kubelet.logs(request, AbortSignal.any([signal, timeout.signal]));
    for await (const chunk of chunks) text += decoder.decode(chunk, { stream: true });
    return logExcerpt(text.split("\n")).map((line) => line.slice(0, maxLineLength));
  } finally {
    timeout.cancel();
  }
}
