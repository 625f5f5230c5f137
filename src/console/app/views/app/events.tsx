import { relatedNameMatcher } from "../../../../health/diagnosis/causes/event_history.ts";
import { lastSeenMs } from "../../../../health/diagnosis/pod_view.ts";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { lastLinesAnnotation } from "../../../../wherry_api/cluster/event_history.ts";
import { Age, useShowMore } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { subjectOf } from "../../model/observation.ts";
import { strings } from "../../strings.ts";
import { Badge } from "../../ui/index.ts";

/**
 * Returns the app's events, newest first. `liveEvents` come from the Events API, and `pastEvents` from Wherry's
 * longer-lived event history.
 */
export function eventsOf(
  app: App,
  liveEvents: readonly Observed<Event>[],
  pastEvents: readonly Observed<Event>[],
): Observed<Event>[] {
  const belongsToApp = relatedNameMatcher({ ...subjectOf(app), pods: app.pods, claims: [] });
  const liveUids = new Set(liveEvents.map(({ metadata }) => metadata.uid));
  return [...liveEvents, ...pastEvents.filter(({ metadata }) => !liveUids.has(metadata.uid))]
    .filter(({ involvedObject }) => belongsToApp(involvedObject.name ?? ""))
    .map((event) => ({ event, atMs: lastSeenMs(event) }))
    .sort((a, b) => b.atMs - a.atMs)
    .map(({ event }) => event);
}

/** A list of events. The event for a crash also shows the container's last log lines. */
export function Events({ events, nowMs }: { readonly events: readonly Observed<Event>[]; readonly nowMs: number }) {
  const [shownEvents, showMoreButton] = useShowMore(events, 10);
  if (shownEvents.length === 0) return <p class="quiet">{strings.app.noEvents}</p>;
  return (
    <>
      <ul class="events">
        {shownEvents.map((event) => {
          const lines = event.metadata.annotations?.[lastLinesAnnotation];
          return (
            <li key={event.metadata.uid}>
              <Age since={new Date(lastSeenMs(event)).toISOString()} nowMs={nowMs} />
              <div>
                <Badge tone={event.type === "Warning" ? "warning" : "neutral"}>{event.reason}</Badge> {event.message}
                {lines !== undefined && (
                  <details>
                    <summary>{strings.app.lastLogLines}</summary>
                    <pre class="last-lines">{lines}</pre>
                  </details>
                )}
              </div>
            </li>
          );
        })}
      </ul>
      {showMoreButton}
    </>
  );
}
