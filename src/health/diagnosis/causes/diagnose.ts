import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { hasUnfinishedSetup, unfinishedSetupText } from "../../../wherry_api/deploy/database_setup.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { appHealth, type Health, readinessText, stoppedByDeployReason } from "../app_health.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause, Diagnosis } from "../diagnosis.ts";
import { hasProblem } from "../diagnosis.ts";
import { sourceCauses } from "../findings/source_findings.ts";
import type { Observation } from "../observation.ts";
import { isPodFailing, isReady, isSucceededOrDeleting } from "../pod_view.ts";
import { rolloutCauses } from "../rollout.ts";
import { heldVolumeCauses } from "../storage/held_volumes.ts";
import { volumeReplicaCauses } from "../storage/replica_problems.ts";
import { volumeCauses } from "../storage/volume_problems.ts";
import { stuckPodCauses } from "../stuck_pods.ts";
import { startAfreshRemedy } from "../unfinished_setup.ts";
import { containerCauses } from "./container_causes.ts";
import { containerLines, podLine } from "./containers.ts";
import { pastLogLines } from "./event_history.ts";
import { nodeCauses } from "./node_causes.ts";
import { releaseCommandCauses } from "./release_command.ts";
import { podCreationCauses, schedulingCauses } from "./scheduling_causes.ts";
import { timelineOf } from "./timeline.ts";

/**
 * Diagnoses an application, a pod or a node from API objects. This function is pure, so the CLI and the web console
 * show the same result. Root causes are listed first: a lost node comes before its pods, and pods come before their
 * Service.
 */
export function diagnose(fullObservation: Observation): Diagnosis {
  const health = healthOf(fullObservation);
  // `health.pods` omits failed pods that have since been superseded.
  const observation = { ...fullObservation, pods: health?.pods ?? fullObservation.pods };
  const { subject, workload, pods, lastLogLines, nowMs } = observation;
  const activePods = pods.filter((pod) => !isSucceededOrDeleting(pod));
  const worstPod = health?.failingPods[0] ?? activePods.find((pod) => isPodFailing(pod, nowMs));
  const desiredCount = workload?.replicas ?? activePods.length;
  const readyCount = activePods.filter(isReady).length;
  const volumeProblems = [
    // A volume is "held" while a move, restore or rollback locks it.
    ...heldVolumeCauses(observation),
    ...volumeCauses(observation),
    ...volumeReplicaCauses(observation),
  ];
  // Ignore pods that are stuck in Terminating if the workload has already replaced them.
  const hasEnoughReadyPods =
    subject.kind !== "Pod" && subject.kind !== "Node" && readyCount > 0 && readyCount >= desiredCount;
  const stuckPodProblems = hasEnoughReadyPods ? [] : stuckPodCauses(observation);
  // If a stuck pod is preventing its replacement from being created, the stuck pod is listed early among the causes.
  // Otherwise it is listed after the problems of the replacement pod.
  const isReplacementBlocked = activePods.length < Math.max(1, desiredCount);
  const isVolumeUnavailable = volumeProblems.some(({ id }) => id !== "VolumeDirectoryMissing");
  const creationProblems = podCreationCauses(observation);
  const commandProblems = releaseCommandCauses(observation);
  const causes =
    subject.kind === "Node"
      ? // If the node has a problem, its pods' failures are only consequences.
        firstNonEmpty(
          [...nodeCauses(observation), ...volumeProblems, ...stuckPodProblems],
          failingPodCauses(observation),
        )
      : [
          ...volumeProblems,
          ...(isReplacementBlocked ? stuckPodProblems : []),
          ...nodeCauses(observation),
          ...creationProblems,
          // Skip scheduling causes if a volume is unavailable, for example on a lost node. The scheduler would only
          // report a node affinity conflict, which no change to the workload can fix.
          ...(isVolumeUnavailable ? [] : schedulingCauses(observation)),
          ...activePods.filter(hasUnfinishedSetup).slice(0, 1).map(unfinishedSetupCause),
          ...firstNonEmpty(commandProblems, containerCauses(observation)),
          ...(isReplacementBlocked ? [] : stuckPodProblems),
          ...(creationProblems.length > 0 ? [] : rolloutCauses(health?.rollout, workload, activePods)),
          ...(health?.reachabilityCauses ?? []),
        ];
  const currentLogLines = lastLogLines.filter(({ pod }) => pod === worstPod?.metadata.name);
  // An earlier run of a release command belongs to another release.
  const earlierLogLines = commandProblems.length > 0 ? [] : pastLogLines(observation, currentLogLines);
  const isHealthy =
    health === undefined ? readyCount >= desiredCount : !hasProblem(health.state) && health.state !== "starting";
  const hasNoProblem = causes.length === 0 && worstPod === undefined && isHealthy;
  const gitCauses = sourceCauses(observation.sources ?? [], workload ?? subject);
  return {
    subject: `${subject.typeName}/${subject.name}`,
    namespace: subject.namespace,
    state: health === undefined ? nodeState(observation, readyCount, activePods) : appState(health, observation),
    healthy: hasNoProblem && gitCauses.length === 0,
    health: health?.state,
    causes: [
      ...(hasNoProblem || causes.length > 0 ? causes : [fallbackCause(observation, worstPod, health)]),
      ...gitCauses,
    ],
    timeline: timelineOf(fullObservation),
    containers:
      worstPod === undefined || subject.kind === "Node" || isOnUnreachableNode(observation, worstPod)
        ? []
        : [podLine(worstPod), ...containerLines(observation, worstPod)],
    lastLogLines: subject.kind === "Node" ? [] : [...currentLogLines, ...earlierLogLines],
  };
}

const unfinishedSetupCause = (pod: Observed<Pod>): Cause => ({
  id: "UnfinishedSetup",
  summary: unfinishedSetupText,
  remedy: startAfreshRemedy(pod),
});

function healthOf(observation: Observation): Health | undefined {
  const { subject, workload } = observation;
  if (subject.kind === "Node") return undefined;
  const ownWorkload = subject.kind === "Pod" ? undefined : workload;
  const { createdAt, replicas, rollout, isStoppedByDeploy } = ownWorkload ?? {};
  return appHealth({
    ...observation,
    kind: (ownWorkload ?? subject).kind,
    createdAt,
    replicas,
    rollout,
    isStoppedByDeploy,
  });
}

function appState(health: Health, { subject: { kind }, terms }: Observation): string {
  const { state, wanted } = health;
  if (state === "stopped" && kind !== "CronJob") return `0 of 0 ${terms.pod}s ready (stopped)`;
  const hasNoPods = wanted === 0 && (state === "completed" || state === "failed");
  return hasNoPods ? state : readinessText(health, terms);
}

/** Whether the pod's node is unreachable, in which case the pod's status is stale. */
function isOnUnreachableNode({ nodes }: Observation, { spec }: Observed<Pod>): boolean {
  const node = nodes.find(({ metadata }) => metadata.name === spec.nodeName);
  return node?.status.conditions?.some(({ type, status }) => type === "Ready" && status === "Unknown") === true;
}

function nodeState({ nodes, subject }: Observation, ready: number, pods: readonly Observed<Pod>[]): string {
  const node = nodes.find(({ metadata }) => metadata.name === subject.name);
  return `${isNodeReady(node) ? "ready" : "not ready"}, with ${podCount(pods.length)}, ${ready} of them ready`;
}

const firstNonEmpty = (...lists: readonly (readonly Cause[])[]) => lists.find((list) => list.length > 0) ?? [];
const podCount = (count: number) => `${count} pod${count === 1 ? "" : "s"}`;

/** Reports all failing pods of a node as a single cause, and suggests `wherry why` for diagnosing each pod. */
function failingPodCauses({ pods, nowMs }: Observation): Cause[] {
  const failing = pods.filter((pod) => !isSucceededOrDeleting(pod) && isPodFailing(pod, nowMs));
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
        command: wherryCommand(["why", `pod/${first.metadata.name}`], first.metadata.namespace),
      },
    },
  ];
}

/** Returns a generic cause if no specific cause was found. Usually the pods have only just been created. */
function fallbackCause(
  { subject, workload, terms }: Observation,
  worstPod: Observed<Pod> | undefined,
  health?: Health,
): Cause {
  if (health?.state === "failed" && subject.kind !== "Pod")
    return {
      id: "JobFailed",
      summary: `the ${terms.job} failed: ${health.reason}`,
      remedy: {
        text: "Check its settings and events",
        command: wherryCommand(["describe", `${subject.typeName}/${subject.name}`], subject.namespace),
      },
    };
  if (workload?.isStoppedByDeploy && worstPod === undefined)
    return {
      id: "RolloutStalled",
      summary: stoppedByDeployReason,
      remedy: { text: "Wait. If that deploy was interrupted, repeat it for the new version", command: "wherry deploy" },
    };
  const name = worstPod?.metadata.name;
  const starting = `is still starting${health?.reason ? `: ${health.reason}` : ""}`;
  const state = health?.state === "starting" ? starting : "is not ready; cause unknown";
  return {
    id: "Unknown",
    summary:
      worstPod !== undefined ? `the ${terms.pod} ${name} ${state}` : `its ${terms.pod}s have not been created yet`,
    remedy: {
      text: "Watch for changes",
      command: wherryCommand(
        ["get", "pods", ...(name === undefined ? [] : [name]), "-w"],
        (workload ?? subject).namespace,
      ),
    },
  };
}
