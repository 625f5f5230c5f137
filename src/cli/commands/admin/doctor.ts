import { Command, Option } from "@commander-js/extra-typings";
import { unfinishedRollbackFindings } from "../../../apps/judge/trial/findings.ts";
import { passwordChangeFindings } from "../../../apps/model/passwords/unfinished.ts";
import { findLocalNode } from "../../../cluster/installation/local_node.ts";
import { nodeService, readServiceSettings, witnessService } from "../../../cluster/installation/service.ts";
import { containsNode } from "../../../cluster/installation/service_setup.ts";
import type { HostDiagnostics } from "../../../env/host_inspector.ts";
import { onceForEachApp } from "../../../health/diagnosis/by_app.ts";
import { closedRouteFindings } from "../../../health/diagnosis/closed_routes.ts";
import { type Finding, severities } from "../../../health/diagnosis/finding.ts";
import { buildxFindings } from "../../../health/diagnosis/findings/build_findings.ts";
import {
  clusterChecks,
  emptySnapshot,
  requestedHostPorts,
} from "../../../health/diagnosis/findings/cluster_findings.ts";
import { dockerHeapFindings } from "../../../health/diagnosis/findings/docker_heap.ts";
import { type FindingsFor, findingsShownIn } from "../../../health/diagnosis/findings/finding_places.ts";
import { diskForecastFindings } from "../../../health/diagnosis/findings/forecast_findings.ts";
import { isPodFinding } from "../../../health/diagnosis/findings/health_findings.ts";
import { hostFindings } from "../../../health/diagnosis/findings/host_findings.ts";
import { ipv6Findings } from "../../../health/diagnosis/findings/ipv6_findings.ts";
import { linkLocalFindings } from "../../../health/diagnosis/findings/link_local_findings.ts";
import { manifestFindings } from "../../../health/diagnosis/findings/manifest_findings.ts";
import { memoryWaitFindings } from "../../../health/diagnosis/findings/memory_findings.ts";
import { nodeCheckFindings } from "../../../health/diagnosis/findings/node_check_findings.ts";
import { plainHttpFindings } from "../../../health/diagnosis/findings/plain_http_findings.ts";
import { firewallFindings, preflightFindings, rangeFindings } from "../../../health/diagnosis/findings/preflight.ts";
import { sourceFindings } from "../../../health/diagnosis/findings/source_findings.ts";
import { outsideForks } from "../../../health/diagnosis/outside_forks.ts";
import { drillFindings } from "../../../health/diagnosis/storage/drill_findings.ts";
import { walFindings } from "../../../health/diagnosis/storage/wal_findings.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { invitedApps } from "../../access/own_role.ts";
import type { Cli } from "../../cli.ts";
import { localAgentFindings } from "../../doctor/agent_findings.ts";
import { applyFixes, questionsOnTerminal } from "../../doctor/auto_fix.ts";
import { nodeCertificates, readClusterInfo } from "../../doctor/cluster_info.ts";
import { noEvidence, readEvidence } from "../../doctor/evidence.ts";
import { findingText } from "../../doctor/findings_text.ts";
import { nodeReportLines, readSettledNodeChecks } from "../../doctor/node_checks.ts";
import { addSwap, offerSwap } from "../../doctor/swap_offer.ts";
import { tokenFindings } from "../../doctor/token_findings.ts";
import { checkWireguard } from "../../doctor/wireguard_check.ts";
import { writeBundle } from "../../doctor/write_bundle.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import { textWidth, wrapText } from "../../output/word_wrap.ts";
import { absolutePath } from "../../path.ts";
import { inspectAgentIfNoKubeconfig } from "../../status/agents.ts";
import { noAppFindings } from "../../status/apps.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Check the cluster and this host for problems, and suggest fixes")
    .option("--fix", "Apply the automatic fixes, asking for confirmation of each")
    .option("-y, --yes", "With --fix: do not ask for confirmation")
    .addOption(
      new Option(
        "--swap",
        "Add a swap file, so that this host holds more apps; their secrets can then reach the disk. Checks nothing else without --fix",
      ).conflicts(["nodes", "bundle", "output"]),
    )
    .addOption(new Option("--offer-swap", "For install.sh: only ask about swap").hideHelp())
    .option("--bundle <file>", "Write a support bundle (findings and cluster state, without secrets) to a file")
    .option("--before-install", "Check only whether this host is ready for installing Wherry")
    .addOption(
      new Option(
        "--nodes",
        "Check only that the nodes work together: pod traffic, the backup directory, btrfs and a watchdog",
      ).conflicts(["fix", "bundle", "beforeInstall", "dataDir", "dockerHost"]),
    )
    .addOption(
      new Option(
        "--wireguard",
        "Check only that a WireGuard handshake between the nodes succeeds; pod traffic keeps its path",
      ).conflicts(["fix", "bundle", "beforeInstall", "dataDir", "dockerHost", "nodes", "swap", "output"]),
    )
    .option("--data-dir <dir>", "The node's data directory (default: that of the running node, or /var/lib/wherry)")
    .option(
      "--docker-host <url>",
      "The node's Docker Engine (default: WHERRY_DOCKER_HOST, DOCKER_HOST or the local socket)",
    )
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText(
      "after",
      "\nLists the most severe problems first. Exits with status 1 if a problem of high or medium severity remains.\n\nExamples:\n  wherry doctor\n  wherry doctor --fix\n  wherry doctor --before-install --fix\n  wherry doctor --swap\n  wherry doctor --bundle report.txt",
    )
    .action(async ({ fix, yes, bundle, output, beforeInstall, nodes, ...flags }) => {
      if (yes === true && fix !== true && flags.swap !== true) throw new UsageError("--yes requires --fix");
      if (nodes === true) return checkNodes(cli, output);
      if (flags.wireguard === true) return checkWireguard(cli);
      const dataDir = cli.env.isClient ? undefined : await dataDirectory(cli, flags.dataDir);
      const ask = questionsOnTerminal(cli);
      if (flags.swap === true) await addSwap(cli, dataDir);
      if (flags.swap === true && fix !== true) return;
      if (flags.offerSwap === true && dataDir !== undefined) return offerSwap(cli, dataDir, ask);
      // The client has nothing to check without a cluster.
      if (dataDir === undefined) await cli.session();
      else if (beforeInstall === true)
        return checkBeforeInstall(cli, dataDir, flags.dockerHost, { fix, yes, bundle, output });
      if ((await invitedApps(cli.session())).length > 0)
        throw new Error("only an admin can check the servers. To check your apps, run: wherry status");
      const [hostInfo, clusterOrError] = await Promise.all([
        inspectHostIfInstalled(cli, dataDir, flags.dockerHost),
        readClusterInfo(cli).catch((error: unknown) => formatError(error)),
      ]);
      const canListObjects = typeof clusterOrError !== "string" && clusterOrError.servers?.hasQuorum !== false;
      // `agent` is set if this host is an agent (a worker node) and has no kubeconfig. Only local checks are possible
      // then.
      const agent = await inspectAgentIfNoKubeconfig(cli, dataDir);
      const namespaces = canListObjects ? clusterOrError.backupObjects?.namespaces : undefined;
      const evidence = canListObjects ? await readEvidence(cli, clusterOrError) : noEvidence;
      const { appsResult, closedRoutes, forecasts, records } = evidence;
      const appsReport = appsResult instanceof StatusError ? undefined : appsResult;
      const podsToCheck = appsReport?.apps.flatMap(({ status }) => status.failingPods);
      const unread: Finding[] = [];
      let snapshot = emptySnapshot;
      if (agent === undefined && typeof clusterOrError === "string")
        unread.push(apiUnreachableFinding(clusterOrError, hostInfo, cli.env.isClient));
      if (agent === undefined && typeof clusterOrError !== "string") {
        const localCertificates = dataDir ? await nodeCertificates(cli, dataDir) : [];
        const certificates = [...localCertificates, ...clusterOrError.certificates];
        snapshot = { ...clusterOrError, podsToCheck, certificates };
      }
      if (appsResult instanceof StatusError) unread.push(appsNotCheckedFinding(appsResult));
      const cluster = clusterChecks(snapshot);
      // A node reports a broken pod network itself, once that has lasted for a minute.
      const isReported = ({ id, about }: Finding) =>
        [...cluster.nodes, ...cluster.publicPairs].some((other) => other.id === id && other.about === about);
      const found: FindingsFor<"doctor"> = {
        unread,
        ...cluster,
        drills: drillFindings(snapshot.backupObjects?.namespaces, snapshot.pods),
        continuousBackups: walFindings(snapshot.backupObjects?.namespaces),
        ipv6: snapshot.nodes.flatMap((node) => ipv6Findings(node, snapshot.services)),
        agent: agent === undefined ? [] : localAgentFindings(agent),
        host: [
          ...(hostInfo === undefined ? [] : hostFindings(hostInfo, requestedHostPorts(snapshot))),
          ...(dataDir ? await tokenFindings(cli.env.disk, dataDir) : []),
          ...buildxFindings(hostInfo?.hasBuildx),
        ],
        nodeChecks: evidence.nodeFindings.filter((finding) => !isReported(finding)),
        ...(appsReport?.found ?? noAppFindings),
        // If the host was inspected, its checks already report the current disk usage. In that case, keep only the
        // forecasts that a disk will fill up ("DiskFills").
        disks: diskForecastFindings(forecasts).filter(({ id }) => id === "DiskFills" || hostInfo === undefined),
        memoryWaits: memoryWaitFindings(forecasts),
        passwordChanges: outsideForks(passwordChangeFindings(records), namespaces),
        unfinishedRollbacks: outsideForks(unfinishedRollbackFindings(records), namespaces),
        closedRoutes: outsideForks(closedRouteFindings(closedRoutes), namespaces),
        savedFiles: outsideForks(evidence.definitionFindings, namespaces),
        alertSetup: evidence.alertSetupFindings,
        linkLocal: canListObjects ? linkLocalFindings(namespaces ?? [], clusterOrError.pods) : [],
        relay: evidence.relayFindings,
        plainHttp: plainHttpFindings(appsReport?.ingresses ?? []),
        manifests: manifestFindings(evidence.manifestsReports),
        sources: sourceFindings(evidence.sources, agent === undefined ? hostInfo?.hasGit : undefined),
      };
      const unfilteredFindings = sortBySeverity(findingsShownIn("doctor", found));
      // If an app is down, its finding already covers its failing pods, so the text output omits the per-pod findings.
      // The JSON output keeps them, because existing scripts read them.
      const findings = onceForEachApp(
        unfilteredFindings.filter((finding) => appsReport === undefined || !isPodFinding(finding)),
        typeof clusterOrError === "string" ? { nodes: [], pods: [] } : clusterOrError,
      );
      if (output === "json") await cli.print(JSON.stringify(unfilteredFindings.map(withDeprecatedFieldNames), null, 4));
      else {
        const width = textWidth(cli.env.terminal);
        for (const finding of findings) await cli.print(`${findingText(finding, width)}\n`);
        await cli.print(wrapText(summary(findings, hostInfo, agent !== undefined), width).join("\n"));
      }
      if (bundle !== undefined)
        await writeBundle(cli, absolutePath(cli.env.workingDirectory, bundle), {
          findings,
          hostInfo,
          cluster: clusterOrError,
        });
      const remaining = fix === true ? await applyFixes(cli, findings, yes === true, ask) : findings;
      if (hostInfo !== undefined && dataDir !== undefined && output !== "json")
        await offerSwap(cli, dataDir, fix && !yes ? ask : undefined);
      if (remaining.some(({ severity }) => severity !== "low")) throw new ExitError(1);
    });
}

async function checkNodes(cli: Cli, output: "json" | undefined): Promise<void> {
  const report = await readSettledNodeChecks(cli);
  const findings = sortBySeverity(nodeCheckFindings(report));
  if (output === "json") await cli.print(JSON.stringify(findings.map(withDeprecatedFieldNames), null, 4));
  else {
    for (const line of nodeReportLines(report)) await cli.print(line);
    for (const finding of findings) await cli.print(`\n${findingText(finding, textWidth(cli.env.terminal))}`);
  }
  if (findings.some(({ severity }) => severity !== "low")) throw new ExitError(1);
  if (report.checks.length === 0 && report.unchecked.length > 0) throw new Error("no node could be checked");
}

interface BeforeInstallFlags {
  readonly fix: true | undefined;
  readonly yes: true | undefined;
  readonly bundle: string | undefined;
  readonly output: "json" | undefined;
}

/**
 * Checks whether Wherry can be installed on this host. Exits with status 1 only if a problem would prevent Wherry from
 * running.
 */
async function checkBeforeInstall(
  cli: Cli,
  dataDir: string,
  dockerHost: string | undefined,
  { fix, yes, bundle, output }: BeforeInstallFlags,
): Promise<void> {
  const { disk } = cli.env;
  const settings = {
    ...(await readServiceSettings(disk, nodeService)),
    ...(await findLocalNode(cli.env, { dataDir })).settings,
  };
  // A user other than root may not look into the data directory.
  const hasNode = await containsNode(disk, dataDir).catch(() => true);
  const isWitness = !hasNode && (await disk.exists(witnessService.pointerFile));
  const check = (hostInfo: HostDiagnostics) =>
    sortBySeverity([
      ...preflightFindings(hostInfo, settings, /* runsPods */ !isWitness),
      ...(isWitness ? [] : dockerHeapFindings(hostInfo)),
      ...(hasNode || isWitness ? [] : [...rangeFindings(hostInfo, settings), ...firewallFindings(hostInfo)]),
    ]);
  const hostInfo = await inspectHost(cli, dataDir, dockerHost);
  let findings = check(hostInfo);
  if (output === "json") await cli.print(JSON.stringify(findings.map(withDeprecatedFieldNames), null, 4));
  // With --yes, `applyFixes` prints each fixable finding, and nobody needs its risk to decide.
  else
    for (const finding of findings.filter(({ autoFixable }) => !(yes && autoFixable)))
      await cli.print(`\n${findingText(finding, textWidth(cli.env.terminal))}`);
  if (bundle !== undefined)
    await writeBundle(cli, absolutePath(cli.env.workingDirectory, bundle), {
      findings,
      hostInfo,
      cluster: "not checked",
    });
  const ask = questionsOnTerminal(cli);
  // Check the host again, because a fix command can succeed without solving the problem.
  if (fix === true && (await applyFixes(cli, findings, yes === true, ask)).length < findings.length)
    findings = check(await inspectHost(cli, dataDir, dockerHost));
  if (findings.some(({ severity }) => severity === "high")) throw new ExitError(1);
  if (output === "json") return;
  await cli.print(`${findings.length === 0 ? "" : "\n"}Wherry can run on this host.`);
  // Without --fix, this is the installer's preflight check, and the installer makes the offer afterwards.
  if (fix && !yes) await offerSwap(cli, dataDir, ask);
}

/**
 * Collects this host's diagnostics. Returns undefined if no node is installed here, because the host's state is then
 * irrelevant.
 */
async function inspectHostIfInstalled(
  cli: Cli,
  dataDir: string | undefined,
  dockerHost?: string,
): Promise<HostDiagnostics | undefined> {
  return dataDir && (await cli.env.disk.exists(dataDir)) ? inspectHost(cli, dataDir, dockerHost) : undefined;
}

async function inspectHost(
  { env }: Cli,
  dataDir: string,
  dockerHostFlag: string | undefined,
): Promise<HostDiagnostics> {
  const { dockerHost } = await findLocalNode(env, { dataDir, dockerHost: dockerHostFlag });
  return env.hostInspector.inspect({ dataDir, dockerHost });
}

async function dataDirectory({ env }: Cli, dataDirFlag: string | undefined): Promise<string> {
  return absolutePath(env.workingDirectory, dataDirFlag ?? (await findLocalNode(env)).dataDir);
}

/**
 * Adds `gravity` and `mends`, the deprecated names of `severity` and `autoFixable`, which existing scripts still read.
 */
function withDeprecatedFieldNames(finding: Finding) {
  return { ...finding, gravity: finding.severity, mends: finding.autoFixable };
}

function sortBySeverity(found: readonly Finding[]): Finding[] {
  return severities.flatMap((severity) => found.filter((finding) => finding.severity === severity));
}

function apiUnreachableFinding(cause: string, hostInfo: HostDiagnostics | undefined, isClient = false): Finding {
  const start = hostInfo?.units === undefined ? "wherry up" : "journalctl -u wherry -n 30; systemctl restart wherry";
  return {
    id: "ApiAway",
    severity: "high",
    finding: `the API server is not responding: ${cause.replace(/^error: /, "")}`,
    risk: "the cluster cannot be changed and cannot replace failed pods; pods keep running, but may freeze if their volumes have automatic failover",
    command: isClient ? "wherry doctor   # on the server" : start,
    autoFixable: false,
  };
}

function appsNotCheckedFinding({ message }: StatusError): Finding {
  return {
    id: "AppsNotChecked",
    severity: "low",
    finding: `the apps' health was not checked: ${message}`,
    risk: "an app may be down without being listed here",
    command: "wherry auth can-i --list",
    autoFixable: false,
  };
}

function summary(findings: readonly Finding[], hostInfo: HostDiagnostics | undefined, isAgent: boolean): string {
  const clusterScope =
    hostInfo === undefined ? "the cluster (there is no node on this host)" : "the cluster and this host";
  const scope = isAgent ? "this agent and its host" : clusterScope;
  if (findings.length === 0) return `Checked ${scope}: no problems found.`;
  const count = (wanted: Finding["severity"]) => findings.filter(({ severity }) => severity === wanted).length;
  const parts = severities.flatMap((severity) => (count(severity) === 0 ? [] : [`${count(severity)} ${severity}`]));
  const fixable = findings.filter((finding) => finding.autoFixable).length;
  const hint =
    fixable === 0 ? "" : `; wherry doctor --fix can fix ${fixable === findings.length ? "them" : `${fixable} of them`}`;
  return `Checked ${scope}. Problems: ${parts.join(", ")}${hint}.`;
}
