/** Marks an app's releases, outages, failovers and events on its plots. The functions here are pure. */

import { outagesOf } from "../../../../health/diagnosis/past.ts";
import { lastSeenMs } from "../../../../health/diagnosis/pod_view.ts";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { type Incident, incidentIds } from "../../../../wherry_api/cluster/incidents.ts";
import { strings } from "../../strings.ts";
import { shortImage } from "../apps.ts";
import type { Revision } from "../revisions.ts";

export interface PlotMarker {
  readonly atMs: number;
  /** Set only for an outage. */
  readonly endMs?: number;
  readonly kind: "deploy" | "outage" | "failover" | "event";
  readonly text: string;
}

const maxWarnings = 100;

/** A marker for each revision and each warning, newest first. `events` are the app's events, also newest first. */
export function plotMarkersOf(revisions: readonly Revision[], events: readonly Observed<Event>[]): PlotMarker[] {
  const deploys = revisions.flatMap(({ name, number, createdAt, images }): PlotMarker[] => {
    const created: PlotMarker = {
      atMs: Date.parse(createdAt),
      kind: "deploy",
      text: strings.metrics.rolloutMarker(number, images.map(shortImage)),
    };
    // A rollback reuses an old ReplicaSet, which keeps its creation time. The time of the rollback must therefore come
    // from the event for scaling that ReplicaSet up.
    const isRollback = revisions.some((other) => other.number < number && other.createdAt > createdAt);
    const rollbackEvent =
      isRollback && events.find(({ message }) => message?.startsWith(`Scaled up replica set ${name} from 0 `));
    return rollbackEvent
      ? [created, { ...created, atMs: lastSeenMs(rollbackEvent), text: strings.metrics.rollbackMarker(created.text) }]
      : [created];
  });
  const warnings = events
    .filter(({ type }) => type === "Warning")
    .slice(0, maxWarnings)
    .map((event): PlotMarker => ({ atMs: lastSeenMs(event), kind: "event", text: event.reason ?? "" }));
  return [...deploys, ...warnings].sort((a, b) => b.atMs - a.atMs);
}

const markerKinds: Readonly<Record<string, PlotMarker["kind"]>> = {
  [incidentIds.release]: "deploy",
  FailedOver: "failover",
  NodeNotReady: "event",
  [incidentIds.crash]: "event",
  [incidentIds.outOfMemory]: "event",
  [incidentIds.fullDisk]: "event",
  [incidentIds.notWatched]: "event",
};

export function incidentMarkers(incidents: readonly Incident[], nowMs: number): PlotMarker[] {
  const outages = outagesOf(incidents, nowMs).map(
    ({ startMs, endMs }): PlotMarker => ({ atMs: startMs, endMs, kind: "outage", text: strings.metrics.outageMarker }),
  );
  const others = incidents.flatMap(({ id, startMs, text }) => {
    const kind = markerKinds[id];
    return kind === undefined ? [] : { atMs: startMs, kind, text };
  });
  return [...outages, ...others];
}
