/**
 * Records in the event history which user changed which fields of a workload. This is done in the API server, because
 * the user is known only during the request. Field values are omitted because they may be secret.
 */

import { equalJson } from "../../api/registry/object.ts";
import type { ChangeListener } from "../../api/registry/registry.ts";
import { TtlLeases } from "../../api/registry/storage/ttl_leases.ts";
import { releasesKey } from "../../apps/model/record/keys.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { HistoryEvent } from "../../health/history/history_event.ts";
import { storeHistoryRecord } from "../../health/history/recent_events.ts";
import { IncidentStore } from "../../health/incidents/incident_store.ts";
import { fieldOf, isRecord } from "../../lib/record.ts";
import type { Store } from "../../store/store.ts";
import { changeEventReason } from "../../wherry_api/cluster/event_history.ts";

const workloadResources = new Set(["deployments.apps", "statefulsets.apps", "daemonsets.apps", "cronjobs.batch"]);
const maxFields = 8;

export function createChangeRecorder(store: Store, { clock, log }: Pick<Env, "clock" | "log">): ChangeListener {
  const leases = new TtlLeases(store, clock);
  const incidents = new IncidentStore(store, clock);
  return ({ kind, identity: { name: user } }, old, updated) => {
    if (kind.kind === "ConfigMap" && fieldOf(old, "data", releasesKey) !== fieldOf(updated, "data", releasesKey))
      import("./record_releases.ts")
        .then(({ recordReleases }) => recordReleases(incidents, old, updated, clock.now()))
        .catch((error: unknown) => log.debug("cannot record a release", { error: describeError(error) }));
    if (!workloadResources.has(`${kind.plural}.${kind.group}`) || isSystemComponent(user)) return;
    const { namespace = "", name, uid, generation } = updated.metadata;
    const fields = generation === old.metadata.generation ? [] : changedPaths(old.spec, updated.spec, "");
    if (fields.length === 0) return;
    const from = fieldOf(old, "spec", "replicas");
    const to = fieldOf(updated, "spec", "replicas");
    // Repeats of a message are merged, so only a stop and a start have a number.
    const replicas = to === 0 ? "replicas to 0" : from === 0 ? "replicas from 0" : "replicas";
    const shownFields = fields
      .slice(0, maxFields)
      .map((field) => (field === ".replicas" ? replicas : field.replace(/^\.(.*template\.spec\.)?/, "")));
    if (fields.length > maxFields) shownFields[maxFields - 1] += ` and ${fields.length - maxFields} more`;
    const event: HistoryEvent = {
      namespace,
      kind: kind.kind,
      name,
      type: "Normal",
      reason: changeEventReason,
      message: `${user} changed ${shownFields.join(", ")}`,
      change: { author: user, fields: shownFields },
      by: "apiserver",
      firstMs: clock.now(),
      lastMs: clock.now(),
      uid: `${uid}/${generation}`,
      count: 1,
      // The number of earlier occurrences. It is 0, because each change is a separate event.
      before: 0,
    };
    storeHistoryRecord(store, leases, event).catch((error: unknown) =>
      log.debug("cannot record the author of a change in the event history", { error: describeError(error) }),
    );
  };
}

/**
 * Whether the user is a system component. Changes by system components are not recorded, because controllers already
 * report their actions as Events.
 */
const isSystemComponent = (user: string) => user.startsWith("system:") && !user.startsWith("system:serviceaccount:");

/** Returns the paths at which two values differ. If all entries of a list have a name, they are compared by name. */
function changedPaths(before: unknown, after: unknown, path: string): string[] {
  if (equalJson(before, after)) return [];
  const from = childrenByPathSegment(before);
  const to = childrenByPathSegment(after);
  if (from === undefined || to === undefined) return [path];
  const segments = [...new Set([...to.keys(), ...from.keys()])];
  const paths = segments.flatMap((segment) => changedPaths(from.get(segment), to.get(segment), path + segment));
  // If no entry differs, only the order has changed.
  return paths.length === 0 ? [path] : paths;
}

function childrenByPathSegment(value: unknown): Map<string, unknown> | undefined {
  if (isRecord(value)) return new Map(Object.entries(value).map(([key, part]) => [`.${key}`, part]));
  if (!Array.isArray(value) || !value.every((entry) => isRecord(entry) && typeof entry.name === "string"))
    return undefined;
  return new Map(value.map((entry) => [`[${entry.name}]`, entry]));
}
