import { wherryCommand } from "../command_text.ts";
import type { Diagnosis } from "../diagnosis.ts";
import type { Observation } from "../observation.ts";
import { kubernetesTerms } from "../terms.ts";
import { pastLogLines, relatedNameMatcher } from "./event_history.ts";
import { timelineOf } from "./timeline.ts";

/** Diagnoses a deleted object from the event history. Returns undefined if the history does not mention it. */
export function diagnoseDeleted(
  name: string,
  namespace: string,
  pastEvents: Observation["pastEvents"],
  nowMs: number,
): Diagnosis | undefined {
  const emptyLists = {
    pods: [],
    events: [],
    nodes: [],
    services: [],
    claims: [],
    storageClasses: [],
    configObjects: [],
  };
  const observation: Observation = {
    terms: kubernetesTerms,
    ...emptyLists,
    nowMs,
    subject: { kind: "", typeName: "", name, namespace },
    workload: undefined,
    pastEvents,
    lastLogLines: [],
    usage: [],
  };
  const matchesSubjectName = relatedNameMatcher(observation);
  if (!pastEvents.some(({ involvedObject }) => matchesSubjectName(involvedObject.name ?? ""))) return undefined;
  return {
    subject: name,
    namespace,
    state: "no longer exists",
    healthy: false,
    causes: [
      {
        id: "Gone",
        summary: "it was deleted; the following is from the event history",
        remedy: { text: "List the pods that exist now", command: wherryCommand(["get", "pods"], namespace) },
      },
    ],
    timeline: timelineOf(observation),
    containers: [],
    lastLogLines: pastLogLines(observation, []),
  };
}
