import type { RestClient } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import {
  type ManifestsReport,
  manifestsReportLabel,
  manifestsReportNamespace,
  manifestsReportsIn,
} from "../../wherry_api/cluster/manifests_report.ts";

/** Empty if the user may not read the reports. */
export async function readManifestsReports(
  api: RestClient,
  members: readonly { readonly name: string }[] | undefined,
): Promise<ManifestsReport[]> {
  const select = { labelSelector: manifestsReportLabel };
  return manifestsReportsIn(
    await readList(api, configMapKind, manifestsReportNamespace, select).catch(() => []),
    members,
  );
}

export function manifestCounts({ server, manifests }: ManifestsReport): string {
  const failed = manifests.filter(({ error }) => error !== undefined).length;
  return `${manifests.length - failed} applied${failed === 0 ? "" : `, ${failed} failed`} on ${server}`;
}
