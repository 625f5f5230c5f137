import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { closedRouteCauses } from "./closed_routes.ts";
import { command } from "./command_text.ts";
import { containerCauses } from "./container_causes.ts";
import { containerLines, podLine } from "./containers.ts";
import type { Cause, Diagnosis } from "./diagnosis.ts";
import { pastLogLines } from "./event_history.ts";
import { heldVolumeCauses } from "./held_volumes.ts";
import { nodeCauses } from "./node_causes.ts";
import type { Observation } from "./observation.ts";
import { isDone, isPodFailing, isReady } from "./pod_view.ts";
import { replicaCauses } from "./replica_problems.ts";
import { creationCauses, schedulingCauses } from "./scheduling_causes.ts";
import { serviceCauses } from "./service_causes.ts";
import { stuckPodCauses } from "./stuck_pods.ts";
import { timelineOf } from "./timeline.ts";
import { volumeCauses } from "./volume_problems.ts";

/**
 * Diagnoses an application, a pod or a node from API objects. Pure, so the CLI and the console show the same result.
 * Root causes come first: a lost node before its pods, and pods before their Service.
 */
export function diagnose(observation: Observation): Diagnosis {
  const { subject, workload, pods, lastLogLines, nowMs } = observation;
  const waited = pods.filter((pod) => !isDone(pod));
  const worst = waited.find((pod) => isPodFailing(pod, nowMs));
  const wanted = workload?.replicas ?? waited.length;
  const ready = waited.filter(isReady).length;
  const volumes = [...heldVolumeCauses(observation), ...volumeCauses(observation), ...replicaCauses(observation)];
  // A stuck pod does not harm a workload that has already replaced it.
  const isReplaced = subject.kind !== "Pod" && subject.kind !== "Node" && ready > 0 && ready >= wanted;
  const stuck = isReplaced ? [] : stuckPodCauses(observation);
  // If the replacement exists and fails, its own problem comes first.
  const isBlocking = waited.length < Math.max(1, wanted);
  const isStranded = volumes.some(({ id }) => id !== "VolumeDirectoryMissing");
  const found =
    subject.kind === "Node"
      ? // What is on a node that is lost fails because of it.
        firstOf([...nodeCauses(observation), ...volumes, ...stuck], failingPods(observation))
      : [
          ...volumes,
          ...(isBlocking ? stuck : []),
          ...nodeCauses(observation),
          ...creationCauses(observation),
          // The scheduler only reports a node affinity conflict, which no change to the workload can fix.
          ...(isStranded ? [] : schedulingCauses(observation)),
          ...containerCauses(observation),
          ...(isBlocking ? [] : stuck),
          ...serviceCauses(observation),
          ...closedRouteCauses(observation.closedRoutes ?? []),
        ];
  const words = lastLogLines.filter(({ pod }) => pod === worst?.metadata.name);
  const healthy = found.length === 0 && worst === undefined && ready >= wanted;
  return {
    subject: `${subject.word}/${subject.name}`,
    namespace: subject.namespace,
    state: subject.kind === "Node" ? nodeState(observation, ready, waited) : `${ready} of ${wanted} pods ready`,
    healthy,
    causes: healthy || found.length > 0 ? found : [unknown(observation, worst)],
    timeline: timelineOf(observation),
    containers:
      worst === undefined || subject.kind === "Node" || isUnheard(observation, worst)
        ? []
        : [podLine(worst), ...containerLines(observation, worst)],
    lastLogLines: subject.kind === "Node" ? [] : [...words, ...pastLogLines(observation, words)],
  };
}

/** What its status says is what was so when its node was last heard of. */
function isUnheard({ nodes }: Observation, { spec }: Observed<Pod>): boolean {
  const node = nodes.find(({ metadata }) => metadata.name === spec.nodeName);
  return node?.status.conditions?.some(({ type, status }) => type === "Ready" && status === "Unknown") === true;
}

function nodeState({ nodes, subject }: Observation, ready: number, pods: readonly Observed<Pod>[]): string {
  const node = nodes.find(({ metadata }) => metadata.name === subject.name);
  const isUp = node?.status.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true;
  return `${isUp ? "ready" : "not ready"}, with ${podCount(pods.length)}, ${ready} of them ready`;
}

const firstOf = (...lists: readonly (readonly Cause[])[]) => lists.find((list) => list.length > 0) ?? [];
const podCount = (count: number) => `${count} pod${count === 1 ? "" : "s"}`;

/** Each has its own cause: who asks about the node is told where to go on. */
function failingPods({ pods, nowMs }: Observation): Cause[] {
  const failing = pods.filter((pod) => !isDone(pod) && isPodFailing(pod, nowMs));
  const [first] = failing;
  if (first === undefined) return [];
  const names = failing.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
  return [
    {
      id: "FailingPods",
      summary: `${failing.length} of its ${podCount(pods.length)} ${failing.length === 1 ? "is" : "are"} failing`,
      evidence: names.join(", "),
      remedy: {
        text: "Diagnose each pod, for example",
        command: command(["why", `pod/${first.metadata.name}`], first.metadata.namespace),
      },
    },
  ];
}

/** Pods that have only just been made, most often. */
function unknown({ subject, workload }: Observation, worst: Observed<Pod> | undefined): Cause {
  const name = worst?.metadata.name;
  const starting = worst !== undefined;
  return {
    id: "Unknown",
    summary: starting ? `the pod ${name} is not ready; cause unknown` : "its pods have not been created yet",
    remedy: {
      text: "Watch for changes",
      command: command(["get", "pods", ...(name === undefined ? [] : [name]), "-w"], (workload ?? subject).namespace),
    },
  };
}
