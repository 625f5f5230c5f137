import type { DeployEvent } from "./context.ts";

/** Formats the events as a log. A long log is truncated at the start, because errors come last. */
export function formatEventLog(events: readonly DeployEvent[], maxLength: number): string {
  const lines = events.flatMap((event) => {
    if (event.type !== "object") return event.type === "progress" ? event.text : `${event.type}: ${event.text}`;
    return event.action === "unchanged" ? [] : `${event.object.kind} ${event.object.name} ${event.action}`;
  });
  return lines.join("\n").slice(-maxLength) || "nothing was changed";
}
