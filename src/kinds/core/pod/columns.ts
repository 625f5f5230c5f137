import { ageOf } from "../../../lib/duration.ts";
import type { Column } from "../../kind.ts";
import { ageColumn, nameColumn, wide } from "../../machinery/columns.ts";
import { hasCondition, type PodView, podSummary } from "./summary.ts";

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
