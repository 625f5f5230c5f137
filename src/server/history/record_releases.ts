/** Records each release as it changes, because an app's own list has only the last ten. */

import type { StoredObject } from "../../api/registry/object.ts";
import { releasesKey } from "../../apps/model/record/keys.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import { releaseIncidents } from "../../apps/model/releases/incidents.ts";
import { parseReleases } from "../../apps/model/releases/release.ts";
import { incidentEntry } from "../../health/history/incident_entries.ts";
import type { IncidentStore } from "../../health/incidents/incident_store.ts";
import { fieldOf } from "../../lib/record.ts";

/** `old` and `updated` are two versions of the ConfigMap of a deployment record. */
export async function recordReleases(
  incidents: IncidentStore,
  old: StoredObject,
  updated: StoredObject,
  nowMs: number,
) {
  const { namespace = "", uid } = updated.metadata;
  const id = parseRecord(updated)?.id;
  if (id === undefined) return;
  const [before = [], after = []] = [old, updated].map((record) => parseReleases(fieldOf(record, "data", releasesKey)));
  const changed = after.filter(
    (one) => !before.some(({ number, outcome }) => number === one.number && outcome === one.outcome),
  );
  for (const release of releaseIncidents({ ...id, namespace }, changed))
    await incidents.end(incidentEntry("Release", uid, { ...release, endMs: nowMs }));
}
