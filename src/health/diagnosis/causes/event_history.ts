/** Finds an application's events in Wherry's long-term event history, including the events of deleted pods. */

import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { crashReason, lastLinesAnnotation } from "../../../wherry_api/cluster/event_history.ts";
import type { LastLogLines, Observation } from "../observation.ts";
import { lastSeenMs } from "../pod_view.ts";

type SubjectObjects = Pick<Observation, "subject" | "workload" | "pods" | "claims">;

/** A character that Kubernetes uses in random name suffixes. */
const suffixChar = "[bcdf-hj-np-tv-xz24-9]";
/**
 * Matches the suffix that is appended to an owner's name to name its dependents. The suffix consists of random
 * characters for ReplicaSets and pods, and of a number for a StatefulSet's pods and a CronJob's Jobs.
 */
const generatedSuffix = new RegExp(
  `^(-${suffixChar}{5,10})?-${suffixChar}{5}$|^-${suffixChar}{8,10}$|^-\\d+(-${suffixChar}{5})?$`,
);

/**
 * Returns a predicate that matches the names of the diagnosed object and its dependents. Deleted dependents are
 * recognised by their generated name suffix.
 */
export function relatedNameMatcher({ subject, workload, pods, claims }: SubjectObjects): (name: string) => boolean {
  const names = new Set([
    subject.name,
    ...(workload === undefined ? [] : [workload.name, ...workload.dependentNames]),
    ...pods.map(({ metadata }) => metadata.name),
    ...claims.map(({ metadata }) => metadata.name),
  ]);
  const ownerName = subject.kind === "Pod" || subject.kind === "Node" ? undefined : (workload ?? subject).name;
  return (name) =>
    names.has(name) ||
    (ownerName !== undefined && name.startsWith(ownerName) && generatedSuffix.test(name.slice(ownerName.length)));
}

export const isCrash = ({ reason }: Observed<Event>) => reason === crashReason;

const maxPastLogs = 2;

/** Whether the pod had the template of one that exists now. Only a Deployment's pods show that in their names. */
function isOfPresentVersion(podName: string, { pods }: Observation): boolean {
  const hashes = pods.flatMap(({ metadata }) => metadata.labels?.["pod-template-hash"] ?? []);
  return hashes.length === 0 || hashes.some((hash) => podName.includes(`-${hash}-`));
}

/**
 * Returns the last log lines of past crashes, newest first. Skips the containers that are already in `reported`, and
 * those of a version that no longer runs, which would seem to explain the present one's problem.
 */
export function pastLogLines(observation: Observation, reported: readonly LastLogLines[]): LastLogLines[] {
  const isRelatedName = relatedNameMatcher(observation);
  return observation.pastEvents
    .filter((event) => isCrash(event) && isRelatedName(event.involvedObject.name ?? ""))
    .filter((event) => isOfPresentVersion(event.involvedObject.name ?? "", observation))
    .sort((a, b) => lastSeenMs(b) - lastSeenMs(a))
    .flatMap((event): LastLogLines[] => {
      const lines = event.metadata.annotations?.[lastLinesAnnotation] ?? "";
      const pod = event.involvedObject.name ?? "";
      const container = /\{(.*)\}/.exec(event.involvedObject.fieldPath ?? "")?.[1] ?? "";
      const isReported = reported.some((one) => one.pod === pod && one.container === container);
      return lines.trim() === "" || isReported
        ? []
        : [{ pod, container, lines: lines.split("\n"), endedMs: lastSeenMs(event) }];
    })
    .slice(0, maxPastLogs);
}
