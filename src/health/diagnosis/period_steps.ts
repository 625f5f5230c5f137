/** Picks from an app's incidents and events what may explain a period of trouble. Pure. */

import type { Event } from "../../kinds/core/event_versions.ts";
import type { Observed } from "../../kinds/kind.ts";
import { changeEventReason, changeOf, crashReason } from "../../wherry_api/cluster/event_history.ts";
import { type Incident, incidentIds } from "../../wherry_api/cluster/incidents.ts";
import { evictionText } from "./app_health.ts";
import { incidentsAround, isExit, isFault, minuteMs, type Period, type Trouble } from "./past.ts";
import { lastSeenMs } from "./pod_view.ts";
import { ownerTerms } from "./terms.ts";

export interface Step {
  /** The incident's ID, unless the step is from an event. */
  readonly id?: string;
  readonly atMs: number;
  readonly text: string;
  /** How often it happened. */
  readonly count: number;
  /** A release, an outage, a fault or a lost quorum. */
  readonly isMajor?: boolean;
}

const leadMs = 10 * minuteMs;

type Workloads = readonly { readonly name: string; readonly kind?: string }[];

/** What happened shortly before and in the period, except for its cause, oldest first. */
export function periodSteps(
  events: readonly Observed<Event>[],
  workloads: Workloads,
  incidents: readonly Incident[],
  period: Trouble,
): Step[] {
  const around = incidentsAround(incidents, period);
  return mergeSteps([
    ...around
      .filter((one) => one !== period.cause)
      .map((one) => ({
        id: one.id,
        atMs: one.startMs,
        text: one.text,
        count: one.count ?? 1,
        isMajor: one.isOutage || isFault(one) || one.id === incidentIds.release || one.id === incidentIds.notWatched,
      })),
    ...eventSteps(events, workloads, [...around, ...incidents.filter((one) => one.isFirstRelease)], period),
  ]);
}

/** Crashes, evictions, moves, and the changes that are no release, such as a restart or a stop. */
export function eventSteps(
  events: readonly Observed<Event>[],
  workloads: Workloads,
  incidents: readonly Incident[],
  { startMs, endMs }: Period,
): Step[] {
  // An event has whole seconds, and a busy server records a change late.
  const isOfRelease = (atMs: number) =>
    incidents.some(
      ({ id, startMs, endMs = startMs }) =>
        id === incidentIds.release && atMs >= startMs - 1000 && atMs <= endMs + 30_000,
    );
  return events.flatMap((event): Step[] => {
    const { reason, message = "", involvedObject, firstTimestamp, count = 1 } = event;
    const name = involvedObject.name ?? "";
    // The pods of "web-report" also start with "web-".
    const workload = workloads
      .map((one) => one.name)
      .sort()
      .findLast((one) => `${name}-`.startsWith(`${one}-`));
    if (workload === undefined) return [];
    // Repeats are merged, so only the first and the last have a time.
    const times = [Date.parse(firstTimestamp ?? ""), lastSeenMs(event)].filter(
      (ms) =>
        ms >= startMs - leadMs &&
        ms <= endMs &&
        !((reason === changeEventReason || reason === "Scheduled") && isOfRelease(ms)),
    );
    const [atMs] = times;
    if (atMs === undefined) return [];
    const step = { atMs, count: times.length > 1 ? count : 1 };
    // An incident tells the crash, unless a version before 0.5.0 saw it, or Docker's restart caused it.
    if (reason === crashReason && incidents.some((one) => isExit(one) && one.name === workload)) return [];
    if (reason === crashReason || reason === "Evicted")
      return [
        { ...step, text: `${workload}: ${reason === crashReason ? message : evictionText(ownerTerms, message)}` },
      ];
    // This is all that a drain leaves in the app's namespace. It follows a start in the same second.
    if (reason === "Scheduled" && !workloads.some((one) => one.name === workload && one.kind?.endsWith("Job")))
      return [
        { ...step, atMs: atMs + 1, text: `${workload} got a new container on the server ${message.split(" ").at(-1)}` },
      ];
    return reason === changeEventReason ? [{ ...step, text: changeText(event, name) }] : [];
  });
}

const verbsByField: Readonly<Record<string, string>> = {
  restartedAt: "restarted",
  "replicas to 0": "stopped",
  "replicas from 0": "started",
  replicas: "scaled",
};

function changeText(event: Observed<Event>, name: string): string {
  const { author, fields = [] } = changeOf(event) ?? {};
  const verb = verbsByField[fields.join().replace(/^[^,]*restartedAt$/, "restartedAt")];
  return verb === undefined ? `${event.message} of ${name}` : `${author} ${verb} ${name}`;
}

/** Orders the steps by time. A step that is repeated keeps its first time. */
function mergeSteps(steps: readonly Step[]): Step[] {
  const sorted = steps.toSorted((a, b) => a.atMs - b.atMs);
  return [...Map.groupBy(sorted, ({ text }) => text).values()].flatMap(([first, ...repeats]) =>
    first ? { ...first, count: repeats.reduce((sum, { count }) => sum + count, first.count) } : [],
  );
}

/** Returns at most `count` of the steps. The major ones are the last to be left out. */
export function selectSteps(steps: readonly Step[], count: number): Step[] {
  const chosen = steps.toSorted((a, b) => Number(b.isMajor ?? 0) - Number(a.isMajor ?? 0)).slice(0, count);
  return steps.filter((step) => chosen.includes(step));
}
