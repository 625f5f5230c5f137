/** Marks an app's rollouts and events on its plots. Pure. */
import { lastSeenMs } from "../../../../diagnosis/pod_view.ts";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { strings } from "../../strings.ts";
import { shortImage } from "../apps.ts";
import type { Revision } from "../revisions.ts";

export interface PlotMarker {
  readonly atMs: number;
  readonly kind: "deploy" | "event";
  readonly text: string;
}

const mostWarnings = 100;

/** A marker for each revision and each warning, newest first. `events` are the app's events, also newest first. */
export function plotMarkersOf(revisions: readonly Revision[], events: readonly Observed<Event>[]): PlotMarker[] {
  const deploys = revisions.flatMap(({ name, number, madeAt, images }): PlotMarker[] => {
    const made: PlotMarker = {
      atMs: Date.parse(madeAt),
      kind: "deploy",
      text: strings.load.deploy(number, images.map(shortImage)),
    };
    // A rollback reuses an old ReplicaSet, so only an event shows when the rollback happened.
    const wasGoneBackTo = revisions.some((other) => other.number < number && other.madeAt > madeAt);
    const back =
      wasGoneBackTo && events.find(({ message }) => message?.startsWith(`Scaled up replica set ${name} from 0 `));
    return back ? [made, { ...made, atMs: lastSeenMs(back), text: strings.load.again(made.text) }] : [made];
  });
  const warnings = events
    .filter(({ type }) => type === "Warning")
    .slice(0, mostWarnings)
    .map((event): PlotMarker => ({ atMs: lastSeenMs(event), kind: "event", text: event.reason ?? "" }));
  return [...deploys, ...warnings].sort((a, b) => b.atMs - a.atMs);
}
