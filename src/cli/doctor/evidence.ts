/** Reads, all at once, what the checks need besides the cluster's own objects. */
import { recordLabel } from "../../apps/model/record/keys.ts";
import { readList } from "../../client/rest/object.ts";
import { readRelayReport } from "../../client/rest/relay_checks.ts";
import { nodeCheckFindings } from "../../health/diagnosis/findings/node_check_findings.ts";
import { relayFindings } from "../../health/diagnosis/findings/relay_findings.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import type { Cli } from "../cli.ts";
import { listSourcesOrEmpty } from "../sources/source_api.ts";
import { readApps, readNodeForecasts } from "../status/apps.ts";
import { readManifestsReports } from "../status/manifests.ts";
import { readClosedRoutes } from "../why/closed_routes.ts";
import { readAlertSetupFindings } from "./alert_setup.ts";
import type { readClusterInfo } from "./cluster_info.ts";
import { readDefinitionFindings } from "./definition_findings.ts";
import { readNodeChecks } from "./node_checks.ts";

type ClusterInfo = Awaited<ReturnType<typeof readClusterInfo>>;

async function readRoutesAndApps(cli: Cli, cluster: ClusterInfo) {
  // A route is "closed" if the ingress proxy refuses to serve it, for example because it cannot enforce the route's
  // access control.
  const closedRoutes = await readClosedRoutes(cli);
  const appsResult = await readApps(cli, { ...cluster, closedRoutes, namespaces: cluster.backupObjects?.namespaces });
  return { closedRoutes, appsResult };
}

async function readRecordsAndDefinitions(cli: Cli) {
  const { api } = await cli.session();
  const records = await readList(api, configMapKind, undefined, { labelSelector: recordLabel }).catch(() => []);
  return { records, definitionFindings: await readDefinitionFindings(cli, records) };
}

export async function readEvidence(cli: Cli, cluster: ClusterInfo) {
  const { api } = await cli.session();
  const [apps, saved, forecasts, sources, manifestsReports, nodeReport, alertSetupFindings, relayReport] =
    await Promise.all([
      readRoutesAndApps(cli, cluster),
      readRecordsAndDefinitions(cli),
      readNodeForecasts(cli),
      listSourcesOrEmpty(cli),
      readManifestsReports(api, cluster.servers?.members),
      readNodeChecks(cli, cluster),
      readAlertSetupFindings(api),
      readRelayReport(api, true),
    ]);
  return {
    ...apps,
    ...saved,
    forecasts,
    sources,
    manifestsReports,
    alertSetupFindings,
    nodeFindings: nodeCheckFindings(nodeReport),
    relayFindings: relayFindings(relayReport),
  };
}

/** For a cluster that cannot be read. */
export const noEvidence = {
  appsResult: undefined,
  closedRoutes: [],
  records: [],
  definitionFindings: [],
  forecasts: [],
  sources: [],
  manifestsReports: [],
  alertSetupFindings: [],
  nodeFindings: [],
  relayFindings: [],
};
