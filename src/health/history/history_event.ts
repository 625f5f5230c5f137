import { z } from "zod";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { hasGeneratedName } from "../../wherry_api/access/runs.ts";
import {
  Change,
  changeAnnotation,
  changeEventReason,
  changeOf,
  lastLinesAnnotation,
  runOutputAnnotation,
} from "../../wherry_api/cluster/event_history.ts";

/** One entry of the long-term event history: a Kubernetes Event, merged with its repeats. */
export const HistoryEvent = z.object({
  namespace: z.string(),
  /**
   * The UID of the event's namespace, or "" if that namespace has been deleted. The field keeps the event from being
   * attributed to a new namespace of the same name. It is absent in entries written by versions before 0.2.1.
   */
  namespaceUid: z.string().optional(),
  /** The involved object's kind, such as "Pod". */
  kind: z.string(),
  /** The involved object's name, such as "web-0". */
  name: z.string(),
  /** The involved object's `fieldPath`, such as "spec.containers{web}". */
  part: z.string().optional(),
  type: z.string(),
  reason: z.string(),
  message: z.string(),
  /** The reporting component and its node: "kubelet/n1". */
  by: z.string(),
  firstMs: z.number(),
  lastMs: z.number(),
  /** The UID of the newest Event object that was merged into this entry. */
  uid: z.string(),
  /** The `count` field of the newest Event object. */
  count: z.number(),
  /** The sum of the counts of the earlier Event objects. The total number of occurrences is `before + count`. */
  before: z.number(),
  /** The last log lines of a container that exited. */
  lastLines: z.array(z.string()).optional(),
  /** Whether `run` started that container. Absent in the entries of versions before 0.6.0. */
  isRun: z.boolean().optional(),
  change: z.optional(Change),
});
export type HistoryEvent = z.infer<typeof HistoryEvent>;

export interface NamespaceIdentity {
  readonly uid: string;
  readonly createdMs: number;
}

/** Whether the entry belongs to this namespace, rather than to an earlier one with the same name. */
export function belongsTo({ namespaceUid, firstMs }: HistoryEvent, { uid, createdMs }: NamespaceIdentity): boolean {
  return namespaceUid === undefined ? firstMs >= createdMs : namespaceUid === uid;
}

/** The maximum length of each text field of an entry. The API leaves some Event fields unlimited. */
const maxTextLength = 1024;
export const truncate = (text: string) =>
  text.length > maxTextLength ? `${text.slice(0, maxTextLength - 3)}...` : text;

export function toHistoryEvent(event: Observed<Event>): HistoryEvent {
  const { metadata, involvedObject, series, source, reportingComponent } = event;
  const lastMs =
    timeMs(series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? metadata.creationTimestamp) ?? 0;
  return {
    namespace: metadata.namespace ?? "",
    kind: truncate(involvedObject.kind ?? ""),
    name: truncate(involvedObject.name ?? ""),
    ...(involvedObject.fieldPath ? { part: truncate(involvedObject.fieldPath) } : {}),
    type: truncate(event.type ?? "Normal"),
    reason: truncate(event.reason ?? ""),
    message: truncate(event.message ?? ""),
    by: truncate([source?.component || reportingComponent, source?.host].filter(Boolean).join("/")),
    firstMs: timeMs(event.firstTimestamp ?? event.eventTime ?? metadata.creationTimestamp) ?? lastMs,
    lastMs,
    uid: metadata.uid,
    count: series?.count ?? event.count ?? 1,
    before: 0,
  };
}

/** Returns a key that is equal for repeats of an event, even if numbers, addresses or IDs in the message differ. */
function deduplicationKey({ namespace, namespaceUid, kind, name, part, type, reason, message }: HistoryEvent): string {
  // Keep the digits in events that record who changed a workload. Otherwise changes by "user1" and "user2" would be
  // merged.
  const normalized = reason === changeEventReason ? message : message.replace(/[0-9a-f]{12,}|\d+/g, "#");
  return JSON.stringify([namespace, namespaceUid, kind, name, part, type, reason, normalized]);
}

/** Merges two entries with the same key, keeping the later message. An Event that was read twice is counted once. */
function mergeRepeats(a: HistoryEvent, b: HistoryEvent): HistoryEvent {
  const [older, newer] = a.lastMs <= b.lastMs ? [a, b] : [b, a];
  const isSameEvent = a.uid === b.uid;
  const lastLines = newer.lastLines ?? older.lastLines;
  const isRun = newer.isRun ?? older.isRun;
  return {
    ...newer,
    firstMs: Math.min(a.firstMs, b.firstMs),
    count: isSameEvent ? Math.max(a.count, b.count) : newer.count,
    before: isSameEvent ? Math.max(a.before, b.before) : older.before + older.count + newer.before,
    ...(lastLines === undefined ? {} : { lastLines }),
    ...(isRun === undefined ? {} : { isRun }),
  };
}

/** Merges two servers' copies of an entry. The total count is the larger of the two, not their sum. */
export function mergeServerCopies(a: HistoryEvent, b: HistoryEvent): HistoryEvent {
  const merged = mergeRepeats(a, b);
  return { ...merged, before: Math.max(a.before + a.count, b.before + b.count) - merged.count };
}

export function addOrMergeEvent(entries: Map<string, HistoryEvent>, event: HistoryEvent, merge = mergeRepeats): void {
  const key = deduplicationKey(event);
  const existing = entries.get(key);
  entries.set(key, existing === undefined ? event : merge(existing, event));
}

/** Converts an entry to an Event, for clients that read Events. */
export function asEvent(entry: HistoryEvent): Observed<Event> {
  const { namespace, kind, name, part, uid, lastLines, isRun, change, by } = entry;
  const [component = "", host = ""] = by.split("/");
  const time = (ms: number) => `${new Date(ms).toISOString().slice(0, 19)}Z`;
  const fieldPath = part === undefined ? {} : { fieldPath: part };
  const mark = isRun === undefined ? {} : { [runOutputAnnotation]: String(isRun) };
  return {
    apiVersion: "v1",
    kind: "Event",
    metadata: {
      namespace,
      name: `${name}.${entry.lastMs.toString(16)}`,
      uid,
      resourceVersion: "0",
      creationTimestamp: time(entry.firstMs),
      ...(change && { annotations: { [changeAnnotation]: JSON.stringify(change) } }),
      ...(lastLines === undefined ? {} : { annotations: { [lastLinesAnnotation]: lastLines.join("\n"), ...mark } }),
    },
    involvedObject: { kind, name, ...fieldPath, ...(kind === "Node" ? {} : { namespace }) },
    type: entry.type,
    reason: entry.reason,
    message: entry.message,
    count: entry.before + entry.count,
    firstTimestamp: time(entry.firstMs),
    lastTimestamp: time(entry.lastMs),
    source: { component, ...(host === "" ? {} : { host }) },
    reportingComponent: component,
    reportingInstance: host,
  };
}

/** Converts an Event to an entry, including the last log lines from its annotation. */
export function toHistoryEventWithLogLines(event: Observed<Event>): HistoryEvent {
  const { [lastLinesAnnotation]: lines, [runOutputAnnotation]: mark } = event.metadata.annotations ?? {};
  const change = changeOf(event);
  return {
    ...toHistoryEvent(event),
    ...(change && { change }),
    ...(lines === undefined ? {} : { lastLines: lines.split("\n") }),
    ...(mark === undefined ? {} : { isRun: mark === "true" }),
  };
}

/** Removes the last lines that may be those of a run. The controllers' own events tell which workloads there were. */
export function withoutRunOutput(entries: readonly HistoryEvent[]): HistoryEvent[] {
  const namesOf = (...kinds: string[]) => entries.flatMap(({ kind, name }) => (kinds.includes(kind) ? name : []));
  const workloads = namesOf("Job", "DaemonSet", "ReplicaSet");
  const statefulSets = namesOf("StatefulSet");
  const isGenerated = (pod: string) =>
    hasGeneratedName(pod, workloads) || statefulSets.includes(/^(.*)-\d+$/.exec(pod)?.[1] ?? "");
  return entries.map(({ lastLines, ...entry }) =>
    lastLines === undefined || (entry.isRun ?? !isGenerated(entry.name)) ? entry : { ...entry, lastLines },
  );
}
