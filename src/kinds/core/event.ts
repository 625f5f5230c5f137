import { ageOf } from "../../lib/duration.ts";
import { defineKind, type Observed } from "../kind.ts";
import { nameColumn, wide } from "../machinery/columns.ts";
import { checkQualifiedName, type Errors } from "../machinery/validation.ts";
import { invalidValue, requiredValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import { Event, eventVersions } from "./event_versions.ts";

type EventTimes = Pick<Observed<Event>, "firstTimestamp" | "lastTimestamp" | "eventTime" | "series">;

function firstSeen({ firstTimestamp, eventTime }: EventTimes): string | undefined {
  return firstTimestamp || eventTime;
}

function lastSeen(event: EventTimes): string | undefined {
  return event.series?.lastObservedTime || event.lastTimestamp || firstSeen(event);
}

/**
 * Validates an Event. An Event in the newer format (with `eventTime`) must also specify its reporting component and
 * action. `reporterField` is the field name to use in errors: "reportingComponent" in v1, or "reportingController" in
 * events.k8s.io.
 */
export function validateEvent(event: DeepReadonly<Event>, reporterField: string): Errors {
  const errors: Errors = [];
  const namespace = event.metadata.namespace ?? "";
  const involvedNamespace = event.involvedObject.namespace ?? "";
  const isNewFormat = event.eventTime !== undefined;
  // An Event about a cluster-scoped object must be in the `default` namespace. The newer format also allows
  // `kube-system`.
  const allowedNamespaces = isNewFormat ? ["default", "kube-system"] : ["", "default"];
  if (
    involvedNamespace === "" ? !allowedNamespaces.includes(namespace) : !isNewFormat && involvedNamespace !== namespace
  )
    errors.push(invalidValue("involvedObject.namespace", involvedNamespace, "does not match event.namespace"));
  if (!isNewFormat) return errors;
  const { reportingComponent = "", message: text = "" } = event;
  if (reportingComponent === "") errors.push(requiredValue(reporterField));
  errors.push(...checkQualifiedName(reportingComponent, reporterField));
  for (const field of ["reportingInstance", "action", "reason"] as const) {
    const value = event[field] ?? "";
    if (value === "") errors.push(requiredValue(field));
    if (value.length > 128) errors.push(invalidValue(field, "", "can have at most 128 characters"));
  }
  if (text.length > 1024) errors.push(invalidValue("message", "", "can have at most 1024 characters"));
  return errors;
}

export const eventKind = defineKind<typeof Event>({
  group: "",
  version: "v1",
  kind: "Event",
  plural: "events",
  singular: "event",
  shortNames: ["ev"],
  namespaced: true,
  schema: Event,
  versions: eventVersions,
  timeToLiveSeconds: 3600,
  columns: [
    {
      name: "Last Seen",
      type: "string",
      description: "When the event happened last.",
      cell: (event, nowMs) => ageOf(lastSeen(event), nowMs),
    },
    { name: "Type", type: "string", description: "Normal or Warning.", cell: ({ type }) => type ?? "" },
    { name: "Reason", type: "string", description: "What happened, in one word.", cell: ({ reason }) => reason ?? "" },
    {
      name: "Object",
      type: "string",
      description: "The object that the event is about.",
      cell: ({ involvedObject: { kind = "", name } }) => (name ? `${kind.toLowerCase()}/${name}` : kind.toLowerCase()),
    },
    wide({
      name: "Subobject",
      type: "string",
      description: "The part of the object that the event is about.",
      cell: ({ involvedObject }) => involvedObject.fieldPath ?? "",
    }),
    wide({
      name: "Source",
      type: "string",
      description: "The component that reported the event.",
      cell: ({ source, reportingComponent, reportingInstance }) =>
        [source?.component || reportingComponent, source?.host || reportingInstance].filter(Boolean).join(", "),
    }),
    {
      name: "Message",
      type: "string",
      description: "A human-readable description of the event.",
      cell: ({ message: text = "" }) => text.trim(),
    },
    wide({
      name: "First Seen",
      type: "string",
      description: "When the event happened first.",
      cell: (event, nowMs) => ageOf(firstSeen(event), nowMs),
    }),
    wide({
      name: "Count",
      type: "string",
      description: "How often it happened.",
      cell: ({ series, count }) => (series === undefined ? count || 1 : (series.count ?? 0)),
    }),
    wide(nameColumn),
  ],
  selectableFields: {
    "involvedObject.kind": (event) => event.involvedObject.kind ?? "",
    "involvedObject.namespace": (event) => event.involvedObject.namespace ?? "",
    "involvedObject.name": (event) => event.involvedObject.name ?? "",
    "involvedObject.uid": (event) => event.involvedObject.uid ?? "",
    "involvedObject.apiVersion": (event) => event.involvedObject.apiVersion ?? "",
    "involvedObject.resourceVersion": (event) => event.involvedObject.resourceVersion ?? "",
    "involvedObject.fieldPath": (event) => event.involvedObject.fieldPath ?? "",
    reason: (event) => event.reason ?? "",
    reportingComponent: (event) => event.reportingComponent ?? "",
    // Older Kubernetes clients select the component by this field name.
    source: (event) => event.source?.component || event.reportingComponent || "",
    type: (event) => event.type ?? "",
  },
  validate: (event) => validateEvent(event, "reportingComponent"),
});
