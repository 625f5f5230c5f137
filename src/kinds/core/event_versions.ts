import { type Conversion, createVersionConverter } from "../machinery/versions.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, int32, message, microTime, optional, required, string, time } from "../schema.ts";
import { ObjectReference } from "./reference.ts";

export const EventSeries = message("io.k8s.api.core.v1.EventSeries", {
  count: optional(1, int32),
  lastObservedTime: optional(2, microTime),
});
export type EventSeries = Infer<typeof EventSeries>;

export const EventSource = message("io.k8s.api.core.v1.EventSource", {
  component: optional(1, string),
  host: optional(2, string),
});
export type EventSource = Infer<typeof EventSource>;

export const Event = message("io.k8s.api.core.v1.Event", {
  action: optional(12, string),
  apiVersion: optional([], string),
  count: optional(8, int32),
  eventTime: optional(10, microTime),
  firstTimestamp: optional(6, time),
  involvedObject: required(2, ObjectReference),
  kind: optional([], string),
  lastTimestamp: optional(7, time),
  message: optional(4, string),
  metadata: required(1, ObjectMeta),
  reason: optional(3, string),
  related: optional(13, ObjectReference),
  reportingComponent: optional(14, string),
  reportingInstance: optional(15, string),
  series: optional(11, EventSeries),
  source: optional(5, EventSource),
  type: optional(9, string),
});
export type Event = Infer<typeof Event>;

export const EventsV1EventSeries = message("io.k8s.api.events.v1.EventSeries", {
  count: required(1, int32),
  lastObservedTime: required(2, microTime),
});
export type EventsV1EventSeries = Infer<typeof EventsV1EventSeries>;

/** An Event in the group events.k8s.io: the same data with different field names. */
export const EventsV1Event = message("io.k8s.api.events.v1.Event", {
  action: optional(6, string),
  apiVersion: optional([], string),
  deprecatedCount: optional(15, int32),
  deprecatedFirstTimestamp: optional(13, time),
  deprecatedLastTimestamp: optional(14, time),
  deprecatedSource: optional(12, EventSource),
  eventTime: required(2, microTime),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  note: optional(10, string),
  reason: optional(7, string),
  regarding: optional(8, ObjectReference),
  related: optional(9, ObjectReference),
  reportingController: optional(4, string),
  reportingInstance: optional(5, string),
  series: optional(3, EventsV1EventSeries),
  type: optional(11, string),
});
export type EventsV1Event = Infer<typeof EventsV1Event>;

export const eventConversion: Conversion<EventsV1Event, Event> = {
  toStored(object) {
    const { note, regarding, reportingController, ...commonFields } = object;
    const { deprecatedCount, deprecatedFirstTimestamp, deprecatedLastTimestamp, deprecatedSource, ...unchangedFields } =
      commonFields;
    return {
      ...unchangedFields,
      apiVersion: "v1",
      metadata: object.metadata ?? {},
      involvedObject: regarding ?? {},
      message: note,
      reportingComponent: reportingController,
      count: deprecatedCount,
      firstTimestamp: deprecatedFirstTimestamp,
      lastTimestamp: deprecatedLastTimestamp,
      source: deprecatedSource,
    };
  },
  fromStored(object) {
    const {
      message: note,
      involvedObject,
      reportingComponent,
      count,
      firstTimestamp,
      lastTimestamp,
      source,
      series,
      ...commonFields
    } = object;
    return {
      ...commonFields,
      apiVersion: "events.k8s.io/v1",
      // The schema declares `eventTime` and `lastObservedTime` as required, but Events in the older format lack them
      // (in Go, they hold the zero time). The casts let them stay undefined.
      eventTime: object.eventTime as string,
      series: series && { count: series.count ?? 0, lastObservedTime: series.lastObservedTime as string },
      regarding: involvedObject,
      note,
      reportingController: reportingComponent,
      deprecatedCount: count,
      deprecatedFirstTimestamp: firstTimestamp,
      deprecatedLastTimestamp: lastTimestamp,
      deprecatedSource: source,
    };
  },
};

/** Both API groups serve the same stored Events. */
export const eventVersions = createVersionConverter(
  { group: "", plural: "events", storedVersion: "v1" },
  { "events.k8s.io/v1": eventConversion },
);
