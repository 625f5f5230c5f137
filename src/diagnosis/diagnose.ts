import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { closedRouteCauses } from "./closed_routes.ts";
import { command } from "./command_text.ts";
import { containerCauses } from "./container_causes.ts";
import { containerLines, podLine } from "./containers.ts";
import type { Cause, Diagnosis } from "./diagnosis.ts";
import { nodeCauses } from "./node_causes.ts";
import type { Observation } from "./observation.ts";
import { pastWords } from "./past.ts";
import { creationCauses, placementCauses } from "./placement_causes.ts";
import { inTrouble, isDone, isReady } from "./pod_view.ts";
import { serviceCauses } from "./service_causes.ts";
import { storyOf } from "./story.ts";

/**
 * What is wrong with an application, a pod or a node, out of what the API has. Pure: the command line and the console show the same. The causes
 * stand in the order in which one leads to the other: a lost node before its pods, pods before the Service in front of them.
 */
export function diagnose(observation: Observation): Diagnosis {
  const { subject, workload, pods, lastWords, nowMs } = observation;
  const waited = pods.filter((pod) => !isDone(pod));
  const worst = waited.find((pod) => inTrouble(pod, nowMs));
  const found =
    subject.kind === "Node"
      ? // What is on a node that is lost fails because of it.
        firstOf(nodeCauses(observation), failingPods(observation))
      : [
          ...nodeCauses(observation),
          ...creationCauses(observation),
          ...placementCauses(observation),
          ...containerCauses(observation),
          ...serviceCauses(observation),
          ...closedRouteCauses(observation.closedRoutes ?? []),
        ];
  const words = lastWords.filter(({ pod }) => pod === worst?.metadata.name);
  const wanted = workload?.replicas ?? waited.length;
  const ready = waited.filter(isReady).length;
  const healthy = found.length === 0 && worst === undefined && ready >= wanted;
  return {
    subject: `${subject.word}/${subject.name}`,
    namespace: subject.namespace,
    state: subject.kind === "Node" ? nodeState(observation, ready, waited) : `${ready} of ${wanted} pods ready`,
    healthy,
    causes: healthy || found.length > 0 ? found : [unknown(observation, worst)],
    story: storyOf(observation),
    containers:
      worst === undefined || subject.kind === "Node" || isUnheard(observation, worst)
        ? []
        : [podLine(worst), ...containerLines(observation, worst)],
    lastWords: subject.kind === "Node" ? [] : [...words, ...pastWords(observation, words)],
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
  const failing = pods.filter((pod) => !isDone(pod) && inTrouble(pod, nowMs));
  const [first] = failing;
  if (first === undefined) return [];
  const names = failing.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
  return [
    {
      id: "FailingPods",
      summary: `${failing.length} of its ${podCount(pods.length)} ${failing.length === 1 ? "fails" : "fail"}`,
      evidence: names.join(", "),
      remedy: {
        text: "Ask about each, such as",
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
    summary: starting
      ? `the pod ${name} is not ready yet, and nothing says that it cannot be`
      : "its pods are not made yet",
    remedy: {
      text: "Watch it for a while",
      command: command(["get", "pods", ...(name === undefined ? [] : [name]), "-w"], (workload ?? subject).namespace),
    },
  };
}
