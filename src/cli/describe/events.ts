import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { eventKind } from "../../kinds/core/event.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ageOf } from "../../lib/duration.ts";

interface InvolvedObject {
  readonly kind: string;
  readonly namespace: string | undefined;
  readonly name: string;
  /**
   * The values of `involvedObject.uid` to match. For a Node, these are both its UID and its name, because some events
   * put the node's name in that field.
   */
  readonly uids: readonly string[];
}

/** Formats an object's events, oldest first. */
export async function eventLines(api: ApiConnection, involvedObject: InvolvedObject, nowMs: number): Promise<string[]> {
  const found: Observed<Event>[] = [];
  for (const uid of involvedObject.uids) {
    const fieldSelector = [
      `involvedObject.kind=${involvedObject.kind}`,
      `involvedObject.name=${involvedObject.name}`,
      `involvedObject.uid=${uid}`,
      ...(involvedObject.namespace === undefined ? [] : [`involvedObject.namespace=${involvedObject.namespace}`]),
    ].join(",");
    found.push(...(await readList(api, eventKind, involvedObject.namespace, { fieldSelector })));
  }
  if (found.length === 0) return ["Events:\t<none>"];
  found.sort((a, b) => (lastSeen(a) < lastSeen(b) ? -1 : lastSeen(a) > lastSeen(b) ? 1 : 0));
  return [
    "Events:",
    "  Type\tReason\tAge\tFrom\tMessage",
    "  ----\t------\t----\t----\t-------",
    ...found.map((event) => {
      const from = event.source?.component || event.reportingComponent || "";
      const prefix = event.involvedObject.fieldPath ? `${event.involvedObject.fieldPath}: ` : "";
      const message = prefix + (event.message ?? "").trim().replaceAll("\n", " ");
      return `  ${event.type}\t${event.reason}\t${eventAge(event, nowMs)}\t${from}\t${message}`;
    }),
  ];
}

export function lastSeen(event: Observed<Event>): string {
  return event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? event.metadata.creationTimestamp;
}

/** Formats an event's age: "5s", or "5s (x3 over 2m)" for a repeated event. */
export function eventAge(event: Observed<Event>, nowMs: number): string {
  const age = ageOf(lastSeen(event), nowMs);
  const count = event.series?.count ?? event.count ?? 1;
  if (count < 2) return age;
  return `${age} (x${count} over ${ageOf(event.firstTimestamp ?? event.eventTime, nowMs)})`;
}
