import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import { firstDifference } from "../../../kinds/machinery/equality.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { changeEventReason, changeOf, crashReason } from "../../../wherry_api/cluster/event_history.ts";
import { memoryShortType } from "../../../wherry_api/node/memory_short.ts";
import { evictionText } from "../app_health.ts";
import { isAddedStartupProbe } from "../closed_ports.ts";
import type { TimelineStep } from "../diagnosis.ts";
import { terminationText } from "../exit_code.ts";
import type { Observation } from "../observation.ts";
import { containerStatusesOf, lastSeenMs } from "../pod_view.ts";
import { ownerTerms } from "../terms.ts";
import { relatedNameMatcher } from "./event_history.ts";
import { isKillByProbe, probeFailureOf } from "./probe_cause.ts";

/**
 * The event reasons to omit from the timeline. They report normal progress, or duplicate information that is shown
 * elsewhere.
 */
const omittedReasons = new Set([
  "BackOff",
  "BackoffLimitExceeded",
  "Created",
  "NodeNotReady",
  "Pulled",
  "Pulling",
  "Scheduled",
  "Started",
  "SuccessfulCreate",
  "SuccessfulDelete",
  "ScalingReplicaSet",
  "WaitForFirstConsumer",
  "WaitForPodScheduled",
  "ProvisioningSucceeded",
  "ExternalProvisioning",
  "Provisioning",
]);

/**
 * Returns what happened to the diagnosed object and its dependents, oldest first. A repeated step appears once, at the
 * time it last occurred.
 */
export function timelineOf(observation: Observation): TimelineStep[] {
  const steps = [
    // An owner gets the app's releases instead.
    ...(observation.terms.isForOwner ? [] : userChangeSteps(observation)),
    ...(observation.subject.kind === "Node" ? [] : observation.pods.flatMap(terminationSteps)),
    ...nodeSteps(observation),
    ...eventSteps(observation),
  ];
  const merged = new Map<string, TimelineStep>();
  for (const step of steps) {
    const key = mergeKeyOf(step.text);
    const before = merged.get(key);
    const latest = before === undefined || step.atMs >= before.atMs ? step : before;
    merged.set(key, { ...latest, count: (before?.count ?? 0) + step.count });
  }
  return [...merged.values()].sort((a, b) => a.atMs - b.atMs);
}

/**
 * Returns the key by which repeated steps are merged. It masks generated name suffixes, durations and long numbers,
 * because they differ from pod to pod.
 */
function mergeKeyOf(text: string): string {
  return text.replace(/-[bcdf-hj-np-tv-xz24-9]{5}\b/g, "-*").replace(/\d+m?s\b|\b\d{4,}\b/g, "*");
}

/** Changes by users: new revisions, ConfigMaps and Secrets. */
function userChangeSteps({ workload, configObjects }: Observation): TimelineStep[] {
  const steps: TimelineStep[] = [];
  for (const [at, revision] of (workload?.revisions ?? []).entries()) {
    const before = workload?.revisions[at - 1];
    const images = revision.template.containers.map(({ image }) => image).join(", ");
    const text =
      before === undefined
        ? `revision ${revision.number} was created with ${images}`
        : changeText(before.template, revision);
    const note = revision.isTimeLowerBound === true ? " (a rollback, at this time or later)" : "";
    steps.push({ atMs: revision.atMs, text: text + note, count: 1 });
  }
  // A write within a second of creation does not count as a change, because a tool may write an object twice while
  // creating it.
  for (const { kind, name, createdMs, changedMs } of configObjects)
    if (changedMs !== undefined && changedMs > createdMs + 1000)
      steps.push({ atMs: changedMs, text: `the ${kind} ${name} was changed`, count: 1 });
    else steps.push({ atMs: createdMs, text: `the ${kind} ${name} was created`, count: 1 });
  return steps;
}

function changeText(
  before: DeepReadonly<PodSpec>,
  { number, template }: { readonly number: number; readonly template: DeepReadonly<PodSpec> },
): string {
  const imageChanges = [...template.containers, ...(template.initContainers ?? [])].flatMap(({ name, image }) => {
    const old = [...before.containers, ...(before.initContainers ?? [])].find((one) => one.name === name)?.image;
    return old === undefined || old === image ? [] : [`the image of ${name} from ${old} to ${image}`];
  });
  const changeSummary =
    imageChanges.length > 0
      ? imageChanges.join(", ")
      : (firstDifference(before, template, "") ?? "labels or annotations");
  return `revision ${number} changed ${changeSummary}`;
}

function terminationSteps(pod: Observation["pods"][number]): TimelineStep[] {
  return containerStatusesOf(pod).flatMap(({ name, state, lastState, restartCount }) => {
    const currentTermination = state?.terminated;
    const termination = currentTermination ?? lastState?.terminated;
    const atMs = timeMs(termination?.finishedAt);
    if (termination === undefined || atMs === undefined) return [];
    // A successful exit without restarts is normal, as for an init container.
    if (termination.exitCode === 0 && restartCount === 0) return [];
    const count = Math.max(
      1,
      restartCount + (currentTermination !== undefined && lastState?.terminated !== undefined ? 1 : 0),
    );
    return [{ atMs, text: `the container ${name} exited: ${terminationText(termination)}`, count }];
  });
}

const harmlessConditions = ["IngressReady", memoryShortType];

function nodeSteps({ nodes, pods, subject, terms }: Observation): TimelineStep[] {
  const relevantNodes = nodes.filter(
    ({ metadata: { name } }) => name === subject.name || pods.some(({ spec }) => spec.nodeName === name),
  );
  return relevantNodes.flatMap(({ metadata: { name }, status }) =>
    (status.conditions ?? []).flatMap(({ type, status: value, lastTransitionTime }) => {
      const atMs = timeMs(lastTransitionTime);
      const isUnhealthy = type === "Ready" ? value !== "True" : value === "True" && !harmlessConditions.includes(type);
      if (atMs === undefined || !isUnhealthy) return [];
      return [{ atMs, text: `the ${terms.node} ${name} became ${type === "Ready" ? "not ready" : type}`, count: 1 }];
    }),
  );
}

/**
 * Returns timeline steps for the events of the diagnosed object, its dependents and its PVCs. Uses the long-term event
 * history if it is available.
 */
function eventSteps(observation: Observation): TimelineStep[] {
  const { events, pastEvents, pods } = observation;
  const belongsToSubject = relatedNameMatcher(observation);
  // The timeline already gets each existing pod's last terminations from the pod's status. Skip the events that
  // describe the same terminations.
  const reportedTerminations = new Set(
    pods.flatMap((pod) => terminationSteps(pod).map(({ text }) => `${pod.metadata.name} ${text}`)),
  );
  // Wherry's own probe for an open port fails in every normal start.
  const hasOnlyAddedProbes = observation.workload?.template.containers.every(
    (one) => !one.livenessProbe && !one.readinessProbe && (!one.startupProbe || isAddedStartupProbe(one.startupProbe)),
  );
  return (pastEvents.length === 0 ? events : pastEvents)
    .filter(({ reason }) => reason !== "Unhealthy" || !hasOnlyAddedProbes)
    .filter(
      ({ involvedObject, reason }) => belongsToSubject(involvedObject.name ?? "") && !omittedReasons.has(reason ?? ""),
    )
    .filter(({ message = "" }) => !/^Error: (ErrImagePull|ImagePullBackOff)/.test(message))
    .filter(
      ({ involvedObject, message = "" }) =>
        !reportedTerminations.has(`${involvedObject.name} ${updateOldWording(message)}`),
    )
    .flatMap((event) => {
      const text = observation.terms.isForOwner ? eventTextForOwner(event) : event.message || event.reason;
      const count = event.series?.count ?? event.count ?? 1;
      return text ? { atMs: lastSeenMs(event), text: shortenMessage(text), count } : [];
    });
}

/** Undefined for the events of the objects behind a service, whose story its releases and its causes tell. */
function eventTextForOwner(event: Observation["events"][number]) {
  const { involvedObject, reason, type, message = "" } = event;
  if (reason === changeEventReason) {
    const { author, fields } = changeOf(event) ?? {};
    return fields?.at(-1)?.endsWith("restartedAt") ? `${author} restarted it` : undefined;
  }
  if (involvedObject.kind !== "Pod" || reason === "FailedScheduling") return undefined;
  if (reason === "Evicted") return evictionText(ownerTerms, message);
  if (reason === "Killing" && isKillByProbe(message))
    return "the container was stopped, because its health check fails";
  if (reason === "Unhealthy")
    return ["the health check failed", probeFailureOf(message).output].filter(Boolean).join(": ");
  return type === "Warning" || reason === crashReason ? message : undefined;
}

/** Converts a crash message from a version before 0.2.1 to the current wording, so that duplicates are recognised. */
const updateOldWording = (message: string) =>
  message.replace(" ended: ", " exited: ").replace(/(?<=exit code 143), .*/, ", it received SIGTERM");

const maxTextLength = 160;

function shortenMessage(message: string): string {
  const text = message
    .trim()
    .replace("(combined from similar events): ", "")
    .replaceAll(/\s+/g, " ")
    // Mask container IDs, which are noise and would prevent repeated steps from being merged.
    .replaceAll(/\b[0-9a-f]{32,}\b/g, "...");
  // An error ends with its cause.
  return text.length > maxTextLength ? `${text.slice(0, maxTextLength - 63)}...${text.slice(-60)}` : text;
}
