import { eventKind, validateEvent } from "../core/event.ts";
import { EventsV1Event, eventConversion, eventVersions } from "../core/event_versions.ts";
import { defineKind, type Observed } from "../kind.ts";
import { checkImmutable, type Errors } from "../machinery/validation.ts";
import { convertColumns } from "../machinery/versions.ts";
import { invalidValue, requiredValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";

/**
 * Applies core/v1's Event validation plus the stricter rules of events.k8s.io. As in Kubernetes, errors use core/v1's
 * field paths.
 */
function validateStrictly(event: DeepReadonly<EventsV1Event>, old: Observed<EventsV1Event> | undefined): Errors {
  const coreEvent = eventConversion.toStored(event);
  const errors = validateEvent(coreEvent, "reportingController");
  if (old !== undefined) {
    const oldCoreEvent = eventConversion.toStored(old);
    if (checkImmutable(coreEvent.series, oldCoreEvent.series, "series").length > 0)
      errors.push(...validateSeries(event));
    for (const field of immutableFields) errors.push(...checkImmutable(coreEvent[field], oldCoreEvent[field], field));
    return [
      ...errors,
      ...checkImmutable(event.reportingController, old.reportingController, "reportingController"),
      ...checkImmutable(event.reportingInstance, old.reportingInstance, "reportingInstance"),
    ];
  }
  errors.push(...validateSeries(event));
  if (event.eventTime === undefined) errors.push(requiredValue("eventTime"));
  if (event.type !== "Normal" && event.type !== "Warning")
    errors.push(invalidValue("type", "", `has invalid value: ${event.type ?? ""}`));
  const { firstTimestamp, lastTimestamp, count, source } = coreEvent;
  const deprecatedFields = { firstTimestamp, lastTimestamp, count, source: source?.component || source?.host };
  for (const [field, value] of Object.entries(deprecatedFields))
    if (value) errors.push(invalidValue(field, "", "needs to be unset"));
  return errors;
}

const immutableFields = [
  "involvedObject",
  "reason",
  "message",
  "source",
  "firstTimestamp",
  "lastTimestamp",
  "count",
  "type",
  "eventTime",
  "action",
  "related",
] as const;

function validateSeries({ series }: DeepReadonly<EventsV1Event>): Errors {
  if (series === undefined) return [];
  const errors: Errors = [];
  if (series.count < 2) errors.push(invalidValue("series.count", "", "should be at least 2"));
  if (!series.lastObservedTime) errors.push(requiredValue("series.lastObservedTime"));
  return errors;
}

/**
 * The events.k8s.io/v1 Event, which client-go's newer event recorder writes. It exposes the stored core/v1 Events under
 * different field names.
 */
export const eventsV1EventKind = defineKind<typeof EventsV1Event>({
  group: "events.k8s.io",
  version: "v1",
  kind: "Event",
  plural: "events",
  singular: "event",
  shortNames: ["ev"],
  namespaced: true,
  schema: EventsV1Event,
  versions: eventVersions,
  timeToLiveSeconds: 3600,
  columns: convertColumns(eventConversion, eventKind.columns),
  selectableFields: {
    "regarding.kind": ({ regarding }) => regarding?.kind ?? "",
    "regarding.namespace": ({ regarding }) => regarding?.namespace ?? "",
    "regarding.name": ({ regarding }) => regarding?.name ?? "",
    "regarding.uid": ({ regarding }) => regarding?.uid ?? "",
    "regarding.apiVersion": ({ regarding }) => regarding?.apiVersion ?? "",
    "regarding.resourceVersion": ({ regarding }) => regarding?.resourceVersion ?? "",
    "regarding.fieldPath": ({ regarding }) => regarding?.fieldPath ?? "",
    reason: ({ reason }) => reason ?? "",
    reportingController: ({ reportingController }) => reportingController ?? "",
    type: ({ type }) => type ?? "",
  },
  validate: (event, { old }) => validateStrictly(event, old),
});
