/** Runs the checks of the console's overview for which its bundle has no room. It reads as the caller. */

import { releaseFindings } from "../../apps/judge/trial/findings.ts";
import { passwordChangeFindings } from "../../apps/model/passwords/unfinished.ts";
import { recordLabel } from "../../apps/model/record/keys.ts";
import { updateReports } from "../../apps/updates/report.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { readRelayReport } from "../../client/rest/relay_checks.ts";
import { lostAccessControlFindings } from "../../health/diagnosis/findings/access_findings.ts";
import type { ServerFindings } from "../../health/diagnosis/findings/finding_places.ts";
import { relayFindings } from "../../health/diagnosis/findings/relay_findings.ts";
import { outsideForks } from "../../health/diagnosis/outside_forks.ts";
import { failoverFindings } from "../../health/diagnosis/storage/failovers.ts";
import { lostAccessControl } from "../../ingress/lost_access_control.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";

export async function readOverviewFindings(api: RestClient, nowMs: number): Promise<ServerFindings> {
  const [namespaces, records, ingresses, classes, failovers, relayReport] = await Promise.all([
    readList(api, namespaceKind, undefined),
    readList(api, configMapKind, undefined, { labelSelector: recordLabel }),
    readList(api, ingressKind, undefined),
    readList(api, ingressClassKind, undefined),
    readFailoverFindings(api, nowMs),
    readRelayReport(api, false),
  ]);
  return {
    accessControl: ingresses.flatMap((ingress) =>
      lostAccessControlFindings(ingress, lostAccessControl(ingress, classes)),
    ),
    releases: releaseFindings(records, namespaces, nowMs),
    passwordChanges: outsideForks(passwordChangeFindings(records), namespaces),
    updates: updateReports(namespaces, records, nowMs).flatMap(({ problems }) => problems),
    failovers,
    relay: relayFindings(relayReport),
  };
}

async function readFailoverFindings(api: RestClient, nowMs: number) {
  const volumes = (await readList(api, persistentVolumeKind, undefined)).filter(
    (one) => isReplicated(one) && !isFork(one),
  );
  if (volumes.length === 0) return [];
  const [claims, pods] = await Promise.all([
    readList(api, persistentVolumeClaimKind, undefined),
    readList(api, podKind, undefined),
  ]);
  return failoverFindings({ volumes, claims, pods }, nowMs);
}
