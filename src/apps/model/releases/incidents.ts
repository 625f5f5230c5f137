import { type Incident, incidentIds } from "../../../wherry_api/cluster/incidents.ts";
import type { DeploymentId } from "../record/record.ts";
import { descriptionOf } from "./change_summary.ts";
import { appliedReleases, type Release } from "./release.ts";

/** Tells each release as an incident, with a text such as "release 4 by ada (changed LEVEL)". */
export function releaseIncidents({ type, name, namespace }: DeploymentId, releases: readonly Release[]): Incident[] {
  return appliedReleases(releases).flatMap((release) => {
    const { number, user, at, outcome } = release;
    const description = descriptionOf(release, type === "compose");
    const text = `release ${number} by ${user} (${description})${outcome === "failed" ? ", which failed" : ""}`;
    const startMs = Date.parse(at);
    if (Number.isNaN(startMs)) return [];
    return { id: incidentIds.release, namespace, name, text, isOutage: false, startMs, endMs: startMs };
  });
}
