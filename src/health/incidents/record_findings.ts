/** Records the start and the end of each finding. It keeps no state of its own, so a new leader just continues. */

import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import { keyOf } from "../alerts/plan.ts";
import type { Finding } from "../diagnosis/finding.ts";
import type { FindingId } from "../diagnosis/findings/finding_catalog.ts";
import { slackMs } from "../diagnosis/past.ts";
import { incidentEntry, keyOfEntry } from "../history/incident_entries.ts";
import { readNamespaces } from "../history/recent_events.ts";
import type { IncidentStore } from "./incident_store.ts";

export interface RecordOptions {
  readonly incidents: IncidentStore;
  readonly client: Client;
  readonly clock: Clock;
}

/** Other findings set `isOutage` only to be sent sooner. */
const siteDownIds: readonly FindingId[] = ["AppDown", "AppUnreachable", "PodDown", "DomainDown"];
const isSiteDown = ({ id, isOutage, sinceMs }: Finding) =>
  id === "FailedOver" ? sinceMs !== undefined : isOutage === true && siteDownIds.includes(id);

/** A finding that becomes an outage ends, and starts again as one. */
const recordKey = (finding: Finding) => `${keyOf(finding)}${isSiteDown(finding) ? " outage" : ""}`;

/** `about` names what is in a namespace as "NAMESPACE/NAME", and a failover as "NAMESPACE on NODE". */
function subjectOf({ id, about = "" }: Finding): { readonly namespace: string; readonly name: string } {
  if (id === "FailedOver") return { namespace: about.replace(/ .*/, ""), name: "" };
  const [, namespace = "", name = about] = (id !== "ManifestFails" && /^([a-z0-9-]+)\/(\S+)/.exec(about)) || [];
  return { namespace, name };
}

/** While `isSettling`, nothing ends, because a new leader cannot yet check everything. */
export async function recordFindings(
  { incidents, client, clock }: RecordOptions,
  findings: readonly Finding[],
  isSettling: boolean,
): Promise<void> {
  const nowMs = clock.now();
  await incidents.beginRecording(nowMs);
  const started = new Map(findings.map((finding) => [recordKey(finding), finding]));
  // Visitors' errors are not judged while the site is down, but they have not ended.
  const unjudged = findings.filter(isSiteDown).map((finding) => keyOf({ ...finding, id: "RequestsFail" }));
  for (const entry of await incidents.readOpen()) {
    const key = keyOfEntry(entry);
    const endMs = started.has(key) || isSettling || unjudged.includes(key) ? started.get(key)?.untilMs : nowMs;
    started.delete(key);
    if (endMs !== undefined) await incidents.end({ ...entry, lastMs: Math.max(entry.firstMs, endMs) });
  }
  if (started.size === 0) return;
  const namespaces = await readNamespaces(client);
  for (const [key, finding] of started) {
    const { id, about = "", sinceMs = nowMs, untilMs } = finding;
    const isFailover = id === "FailedOver";
    // A failover is reported for an hour, long after its outage has ended.
    if (isFailover && ((await incidents.lastEnded(key))?.lastMs ?? 0) >= sinceMs) continue;
    const subject = subjectOf(finding);
    const cause = isFailover ? `the server ${about.split(" ").at(-1)} was lost, and ` : "";
    // An incident has its own time, which is shown in the reader's time zone.
    const text = cause + finding.finding.replace(/ at \S+Z$/, "");
    // An earlier pass would have seen what is older.
    const startMs = Math.min(nowMs, isFailover ? sinceMs : Math.max(sinceMs, nowMs - slackMs));
    const fields = { id, text, isOutage: isSiteDown(finding), startMs, endMs: untilMs };
    const entry = {
      ...incidentEntry("Finding", key, { ...subject, ...fields }),
      namespaceUid: namespaces.get(subject.namespace)?.uid ?? "",
    };
    await (untilMs === undefined ? incidents.open(entry) : incidents.end(entry));
  }
}
