import { ageOf } from "../../../lib/duration.ts";
import type { Column } from "../../kind.ts";
import { ageColumn, nameColumn, wide } from "../../machinery/columns.ts";
import type { ObjectMeta } from "../../meta/meta.ts";
import { timeMs } from "../../meta/timestamp.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { Container } from "./container.ts";
import type { PodSpec } from "./spec.ts";
import type { ContainerState, ContainerStatus, PodStatus } from "./status.ts";

/** The parts of a Pod that its table row needs. Every Observed<Pod> satisfies this type. */
export interface PodView {
  readonly metadata: DeepReadonly<ObjectMeta>;
  readonly spec: DeepReadonly<PodSpec>;
  readonly status: DeepReadonly<PodStatus>;
}

/** The values of the STATUS, READY and RESTARTS columns of `kubectl get pods`. */
export interface PodSummary {
  /** The STATUS column, such as "Running", "Init:0/1", "CrashLoopBackOff" or "Terminating". */
  readonly status: string;
  readonly ready: number;
  readonly total: number;
  readonly restarts: number;
  /** When the most recently restarted container terminated. */
  readonly lastRestart: string | undefined;
}

type Status = DeepReadonly<ContainerStatus>;

class Restarts {
  count = 0;
  last: string | undefined;

  add(status: Status): void {
    this.count += status.restartCount;
    const finishedAt = status.lastState?.terminated?.finishedAt;
    if (finishedAt !== undefined && (timeMs(finishedAt) ?? 0) > (timeMs(this.last) ?? 0)) this.last = finishedAt;
  }
}

function isSidecar(container: DeepReadonly<Container> | undefined): boolean {
  return container?.restartPolicy === "Always";
}

export function podSummary(pod: PodView): PodSummary {
  const { spec, status } = pod;
  const initContainers = spec.initContainers ?? [];
  const statuses = status.containerStatuses ?? [];
  let reason = status.reason || status.phase || "";
  if (
    status.conditions?.some(
      ({ type, reason: conditionReason }) => type === "PodScheduled" && conditionReason === "SchedulingGated",
    )
  )
    reason = "SchedulingGated";
  const total = spec.containers.length + initContainers.filter(isSidecar).length;
  let ready = 0;

  const restartsDuringInit = new Restarts();
  const restartsAfterInit = new Restarts();
  let isInitializing = false;
  for (const [index, containerStatus] of (status.initContainerStatuses ?? []).entries()) {
    restartsDuringInit.add(containerStatus);
    const sidecar = isSidecar(initContainers.find(({ name }) => name === containerStatus.name));
    if (sidecar) restartsAfterInit.add(containerStatus);
    const { terminated, waiting } = containerStatus.state ?? {};
    if (terminated?.exitCode === 0) continue;
    if (sidecar && containerStatus.started === true) {
      if (containerStatus.ready) ready++;
      continue;
    }
    isInitializing = true;
    if (terminated !== undefined) reason = `Init:${terminated.reason || exitText(terminated)}`;
    else if (waiting?.reason && waiting.reason !== "PodInitializing") reason = `Init:${waiting.reason}`;
    else reason = `Init:${index}/${initContainers.length}`;
    break;
  }

  const initialized = hasCondition(status, "Initialized");
  if (!isInitializing || initialized) {
    let running = false;
    for (const containerStatus of [...statuses].reverse()) {
      restartsAfterInit.add(containerStatus);
      const { terminated, waiting, running: state } = containerStatus.state ?? {};
      if (waiting?.reason) reason = waiting.reason;
      else if (terminated !== undefined) reason = terminated.reason || exitText(terminated);
      else if (containerStatus.ready && state !== undefined) {
        running = true;
        ready++;
      }
    }
    // The pod has not completed while another container is still running.
    if (reason === "Completed" && running) reason = hasCondition(status, "Ready") ? "Running" : "NotReady";
  }

  if (pod.metadata.deletionTimestamp !== undefined) {
    if (status.reason === "NodeLost") reason = "Unknown";
    else if (status.phase !== "Succeeded" && status.phase !== "Failed") reason = "Terminating";
  }
  const { count, last } = !isInitializing || initialized ? restartsAfterInit : restartsDuringInit;
  return { status: reason, ready, total, restarts: count, lastRestart: last };
}

function exitText({ signal, exitCode }: DeepReadonly<NonNullable<ContainerState["terminated"]>>): string {
  return signal ? `Signal:${signal}` : `ExitCode:${exitCode}`;
}

function hasCondition(status: DeepReadonly<PodStatus>, type: string): boolean {
  return status.conditions?.some((condition) => condition.type === type && condition.status === "True") === true;
}

function readinessGates(spec: PodView["spec"], status: PodView["status"]): string {
  const gates = spec.readinessGates ?? [];
  if (gates.length === 0) return "<none>";
  return `${gates.filter(({ conditionType }) => hasCondition(status, conditionType)).length}/${gates.length}`;
}

export const podColumns: readonly Column<PodView>[] = [
  nameColumn,
  {
    name: "Ready",
    type: "string",
    description: "Ready containers, out of the total.",
    cell(pod) {
      const { ready, total } = podSummary(pod);
      return `${ready}/${total}`;
    },
  },
  {
    name: "Status",
    type: "string",
    description: "The pod's phase, or the most relevant container reason.",
    cell: (pod) => podSummary(pod).status,
  },
  {
    name: "Restarts",
    type: "string",
    description: "How often containers were restarted, and when last.",
    cell(pod, nowMs) {
      const { restarts, lastRestart } = podSummary(pod);
      return restarts !== 0 && lastRestart !== undefined
        ? `${restarts} (${ageOf(lastRestart, nowMs)} ago)`
        : String(restarts);
    },
  },
  ageColumn,
  wide({
    name: "IP",
    type: "string",
    description: "The pod's address.",
    cell: ({ status }) => status.podIPs?.[0]?.ip || status.podIP || "<none>",
  }),
  wide({
    name: "Node",
    type: "string",
    description: "The node that runs the pod.",
    cell: ({ spec }) => spec.nodeName || "<none>",
  }),
  wide({
    name: "Nominated Node",
    type: "string",
    description: "The node on which other pods are being preempted for this pod.",
    cell: ({ status }) => status.nominatedNodeName || "<none>",
  }),
  wide({
    name: "Readiness Gates",
    type: "string",
    description: "Satisfied readiness gates, out of the total.",
    cell: ({ spec, status }) => readinessGates(spec, status),
  }),
];
