import { concerns } from "../../../diagnosis/event_history.ts";
import { lastSeenMs } from "../../../diagnosis/pod_view.ts";
import { lastLinesAnnotation } from "../../../kinds/core/event_history.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { Age, useFirst } from "../components.tsx";
import type { App } from "../model/apps.ts";
import { subjectOf } from "../model/observation.ts";
import { strings } from "../strings.ts";

/** The app's events, newest first. `events` are the live ones; `past` are from the event history. */
export function eventsOf(
  app: App,
  events: readonly Observed<Event>[],
  past: readonly Observed<Event>[],
): Observed<Event>[] {
  const isOwn = concerns({ ...subjectOf(app), pods: app.pods, claims: [] });
  const present = new Set(events.map(({ metadata }) => metadata.uid));
  return [...events, ...past.filter(({ metadata }) => !present.has(metadata.uid))]
    .filter(({ involvedObject }) => isOwn(involvedObject.name ?? ""))
    .map((event) => ({ event, atMs: lastSeenMs(event) }))
    .sort((a, b) => b.atMs - a.atMs)
    .map(({ event }) => event);
}

/** What happened to an app, with what its containers wrote before they ended. */
export function History({ events, nowMs }: { readonly events: readonly Observed<Event>[]; readonly nowMs: number }) {
  const [own, more] = useFirst(events, 10);
  if (own.length === 0) return <p class="quiet">{strings.app.noEvents}</p>;
  return (
    <>
      <ul class="events">
        {own.map((event) => {
          const lines = event.metadata.annotations?.[lastLinesAnnotation];
          return (
            <li key={event.metadata.uid} class={event.type === "Warning" ? "warning" : ""}>
              <Age since={new Date(lastSeenMs(event)).toISOString()} nowMs={nowMs} /> <b>{event.reason}</b>{" "}
              {event.message}
              {lines !== undefined && (
                <details>
                  <summary>{strings.app.lastLines}</summary>
                  <pre>{lines}</pre>
                </details>
              )}
            </li>
          );
        })}
      </ul>
      {more}
    </>
  );
}
