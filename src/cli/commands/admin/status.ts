import { Command, Option } from "@commander-js/extra-typings";
import { releaseFindings } from "../../../apps/judge/trial/findings.ts";
import { passwordChangeFindings } from "../../../apps/model/passwords/unfinished.ts";
import { recordLabel } from "../../../apps/model/record/keys.ts";
import { updateReports } from "../../../apps/updates/report.ts";
import { readList } from "../../../client/rest/object.ts";
import { readRelayReport } from "../../../client/rest/relay_checks.ts";
import { backupProblem } from "../../../data/backup/backup_problem.ts";
import { readBackupObjects } from "../../../data/volumes/backup/read_protection.ts";
import { markCovered } from "../../../health/diagnosis/by_app.ts";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import type { FindingsFor } from "../../../health/diagnosis/findings/finding_places.ts";
import { diskForecastFindings } from "../../../health/diagnosis/findings/forecast_findings.ts";
import { imageCopyFindings } from "../../../health/diagnosis/findings/image_copy_findings.ts";
import { manifestFindings } from "../../../health/diagnosis/findings/manifest_findings.ts";
import { relayFindings } from "../../../health/diagnosis/findings/relay_findings.ts";
import { sourceFindings } from "../../../health/diagnosis/findings/source_findings.ts";
import { outsideForks } from "../../../health/diagnosis/outside_forks.ts";
import { drillFindings } from "../../../health/diagnosis/storage/drill_findings.ts";
import { failoverFindings } from "../../../health/diagnosis/storage/failovers.ts";
import { isSingleServer } from "../../../health/diagnosis/storage/replica_problems.ts";
import { walFindings } from "../../../health/diagnosis/storage/wal_findings.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { ageOf } from "../../../lib/duration.ts";
import { hostLocalNodeIp } from "../../../lib/node_ipv6.ts";
import { isRecord } from "../../../lib/record.ts";
import { wherryVersionFromKubeletVersion } from "../../../lib/version.ts";
import { isMemoryShort } from "../../../wherry_api/node/memory_short.ts";
import { walStatusesOf } from "../../../wherry_api/storage/continuous_backup.ts";
import { isFork } from "../../../wherry_api/storage/fork.ts";
import { printAppStatus } from "../../apps/status.ts";
import { drillStatus } from "../../backup/drill_report.ts";
import { clientOf, findBackupState, findBuiltInState } from "../../backup/schedule.ts";
import type { Cli } from "../../cli.ts";
import { readLastKnownVolumes, readNodeStorage } from "../../doctor/volume_info.ts";
import { ExitError } from "../../errors.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { listSourcesOrEmpty } from "../../sources/source_api.ts";
import { sourceCounts } from "../../sources/source_details.ts";
import { agentsText, inspectAgentIfNoKubeconfig, localAgentLines, readAgents } from "../../status/agents.ts";
import { alertsLine } from "../../status/alerts.ts";
import {
  appProblemsOf,
  appToJson,
  findingLines,
  formatApps,
  noAppFindings,
  readApps,
  readNodeForecasts,
} from "../../status/apps.ts";
import { appReaches, builtInLines, reachLines } from "../../status/backup_reach.ts";
import { cloneReports } from "../../status/clones.ts";
import { manifestCounts, readManifestsReports } from "../../status/manifests.ts";
import { faultToleranceText, fullDisksText, readMembers, unreachableMembersText } from "../../status/members.ts";
import { memorySection, readUsage } from "../../status/memory.ts";
import { backupNoteLines, otherDataLines, otherDataReport } from "../../status/other_data.ts";
import { outsideDataLines, outsideDataReport, readOutsideData } from "../../status/outside_data.ts";
import { readOwnApps } from "../../status/own_apps.ts";
import { recoveryLines } from "../../status/recovery.ts";
import { lostQuorumLines, refusedNodeLines } from "../../status/refused_nodes.ts";
import { relayLine } from "../../status/relay.ts";
import { withSharedReads } from "../../status/shared_reads.ts";
import { readSurvivalSection } from "../../status/survival.ts";
import { updateLines } from "../../status/updates.ts";
import {
  failoverLines,
  readVolumesReport,
  volumeChecksOf,
  volumeLines,
  volumeProblemsOf,
} from "../../status/volumes.ts";
import { readClosedRoutes } from "../../why/closed_routes.ts";
import { readChecks } from "../../why/route_checks.ts";

export function define(cli: Cli) {
  return statusCommand(cli, { isFresh: true });
}

/** The live view accepts earlier checks, so that the apps do not get a request at each redraw. */
function statusCommand(baseCli: Cli, checkOptions: { readonly isFresh: boolean }) {
  return new Command()
    .description(
      "Show the health of an app, or of the cluster: API, quorum, nodes, apps, memory, sources, disks, backups, volumes and alerts",
    )
    .argument("[app]", "Name of the app, or APP/SERVICE (default: the whole cluster)")
    .option("-w, --watch", "Show a live view that also lists failing pods and recent warnings; press q to quit")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]).conflicts("watch"))
    .addHelpText(
      "after",
      "\nThe Cluster line shows how many more server failures the cluster tolerates. Writes require a quorum: a majority of the voting members (servers and witnesses). With several servers, the Survival line says whether each app would answer after the loss of any one of them, or what is missing.\n\nExits with 1 if the cluster cannot write, if the API, a member, a node, the backups, a restore drill, a volume, a file in the manifests directory or the alert configuration has a problem, if an app is down, or if a disk is about to be full. Warnings do not affect the exit code, and neither do apps that are starting, completed, scaled to zero or in a fork. For one app, only its own problems count, and the exit code is 1 too if it has no services.\n\nExamples:\n  wherry status\n  wherry status shop\n  wherry status --watch",
    )
    .action(async (app, { watch, output }) => {
      if (watch === true) {
        const { watchStatus } = await import("../../status/live_view.ts");
        const runOnce = (capturingCli: Cli): Promise<unknown> =>
          statusCommand(capturingCli, { isFresh: false }).parseAsync(app === undefined ? [] : ["--", app], {
            from: "user",
          });
        await watchStatus(baseCli, runOnce, { listsProblems: app === undefined });
        return;
      }
      if (app !== undefined) return printAppStatus(baseCli, app, { ...checkOptions, isJson: output === "json" });
      const localAgent = await inspectAgentIfNoKubeconfig(baseCli);
      if (localAgent !== undefined) {
        await baseCli.print(alignTabs(localAgentLines(localAgent).join("\n"), kubectlDescribeTabStops));
        if (localAgent.ready?.status !== "True") throw new ExitError(1);
        return;
      }
      const cli = await withSharedReads(baseCli);
      const { api } = await cli.session();
      const response = await api.json({ method: "GET", path: "/version" });
      const version = isRecord(response) ? String(response.gitVersion) : "unknown";
      const apiProblems = await readinessProblems(cli);
      const lines = [
        `Server:\t${api.server}`,
        `Version:\t${version}`,
        `API:\t${apiProblems.length === 0 ? "ready" : `not ready: ${apiProblems.join(", ")}`}`,
      ];
      let isClusterHealthy = apiProblems.length === 0;
      const report: Record<string, unknown> = { server: api.server, version, apiProblems };
      let areAppsUp = true;
      const printReport = async (clusterHealthy: boolean) => {
        const isHealthy = clusterHealthy && areAppsUp;
        await cli.print(
          output === "json"
            ? JSON.stringify({ healthy: isHealthy, clusterHealthy, ...report }, null, 4)
            : alignTabs(lines.join("\n"), kubectlDescribeTabStops),
        );
        if (!isHealthy) throw new ExitError(1);
      };
      const membership = await readMembers(api).catch(() => undefined);
      if (membership !== undefined) {
        report.cluster = membership;
        isClusterHealthy =
          isClusterHealthy && membership.hasQuorum && membership.members.every(({ connected }) => connected);
        lines.push(`Cluster:\t${faultToleranceText(membership)}`);
        const unreachableText = unreachableMembersText(membership, cli.env.clock.now());
        if (unreachableText !== "") lines.push(`Unreachable:\t${unreachableText}`);
        const diskFullText = fullDisksText(membership);
        if (diskFullText !== "") lines.push(`Disk full:\t${diskFullText}`);
        isClusterHealthy = isClusterHealthy && diskFullText === "";
      }
      const agents = await readAgents(api);
      if (agents.length > 0) lines.push(`Agents:\t${agentsText(agents)}`);
      isClusterHealthy = isClusterHealthy && agents.every((agent) => agent.servers.length > 0);
      const connections = [...(membership?.members ?? []), ...agents];
      const refusedLines = refusedNodeLines(connections);
      lines.push(...refusedLines);
      isClusterHealthy = isClusterHealthy && refusedLines.length === 0;
      // A "clone" is a second host that presents an existing node's key, such as a copied VM.
      const clones = cloneReports(connections, cli.env.clock.now());
      if (clones.length > 0) report.clones = clones;
      lines.push(...clones.map(({ node, message }) => `Clone of ${node}:\t${message}`));
      isClusterHealthy = isClusterHealthy && !clones.some(({ isProblem }) => isProblem);
      if (membership?.hasQuorum === false) {
        // Use the last known volumes instead of a consistent list, which would time out without quorum.
        const volumes = await readLastKnownVolumes(cli);
        const nowMs = cli.env.clock.now();
        const frozenVolumes = volumeProblemsOf({
          nowMs,
          servers: membership,
          volumes,
          nodes: [],
          pods: [],
          claims: [],
          backups: undefined,
        }).filter(({ id }) => id === "VolumeFrozen");
        report.volumeProblems = frozenVolumes;
        lines.push(
          frozenVolumes.length === 0
            ? "Impact:\tpods keep running unless their volumes have automatic failover, but failed pods cannot be replaced"
            : `Impact:\tthe pods that use ${frozenVolumes.map(({ about }) => about).join(", ")} are frozen (automatic failover);\n\tother pods keep running, but failed pods cannot be replaced`,
        );
        lines.push(...lostQuorumLines(membership));
        return printReport(false);
      }
      // The nodes take longest, so they are asked first. The calls below get the same responses.
      void Promise.allSettled([readChecks(api, undefined, checkOptions), readNodeForecasts(cli)]);
      const outsideData = readOutsideData(cli, {}, checkOptions);
      const addOutsideData = async () => {
        lines.push(...outsideDataLines(await outsideData));
        Object.assign(report, outsideDataReport(await outsideData));
      };
      const objects = await Promise.all([
        readList(api, nodeKind, undefined),
        readList(api, podKind, undefined),
        readList(api, serviceKind, undefined),
        readList(api, deploymentKind, undefined),
      ]).catch((error: unknown) => {
        if (error instanceof StatusError && (error.code >= 500 || error.code === 403)) return error;
        throw error;
      });
      if (objects instanceof StatusError && objects.code === 403) {
        const own = await readOwnApps(cli, checkOptions);
        lines.push(...own.lines);
        await addOutsideData();
        // The cluster's health is unknown, so the JSON has no `clusterHealthy`.
        Object.assign(report, own.report, { clusterHealthy: undefined });
        areAppsUp = own.areAppsUp;
        return printReport(isClusterHealthy);
      }
      if (objects instanceof StatusError) {
        // This happens if, for example, the servers are connected but have no leader yet. Still print the lines
        // collected so far, because they help to find the cause.
        lines.push(`Objects:\tcannot be read: ${objects.message}`);
        report.error = objects.message;
        return printReport(false);
      }
      const [nodes, allPods, services, deployments] = objects;
      // Ignore errors, so that a user who may not read one of these still sees the other status lines.
      const [backupObjects, records, backups, builtIn, volumes, claims, alerts] = await Promise.all([
        readBackupObjects(clientOf(api), { deployments }),
        readList(api, configMapKind, undefined, { labelSelector: recordLabel }).catch(() => []),
        findBackupState(api).catch(() => undefined),
        findBuiltInState(api).catch(() => undefined),
        readList(api, persistentVolumeKind, undefined).catch(() => []),
        readList(api, persistentVolumeClaimKind, undefined).catch(() => []),
        alertsLine(api).catch(() => undefined),
      ]);
      const { namespaces } = backupObjects;
      const pods = outsideForks(allPods, namespaces);
      const now = cli.env.clock.now();
      const nodeReports: object[] = [];
      report.nodes = nodeReports;
      for (const node of nodes) {
        const readyCondition = node.status.conditions?.find(({ type }) => type === "Ready");
        const isReady = readyCondition?.status === "True";
        isClusterHealthy = isClusterHealthy && isReady;
        const address = node.status.addresses?.find(({ type }) => type === "InternalIP")?.address ?? "no address";
        const ipv6 = node.status.addresses?.find((one) => one.address.includes(":"))?.address;
        const shownAddress = address === hostLocalNodeIp ? (ipv6 ?? address) : address;
        const runtime = node.status.nodeInfo?.containerRuntimeVersion ?? "no container runtime";
        const wherryVersion = wherryVersionFromKubeletVersion(node.status.nodeInfo?.kubeletVersion);
        const state = isReady ? "Ready" : `NotReady (${readyCondition?.message || "no status reported"})`;
        lines.push(
          `Node ${node.metadata.name}:\t${state}, ${shownAddress}, ${runtime}, age ${ageOf(node.metadata.creationTimestamp, now)}${wherryVersion === undefined ? "" : `, wherry ${wherryVersion}`}`,
        );
        const condition = (type: string) => node.status.conditions?.find((candidate) => candidate.type === type);
        const ingressCondition = condition("IngressReady");
        const networkCondition = condition("NetworkProblem");
        const { podCIDR } = node.spec;
        const nodeWithSameCidr = nodes.find((other) => other !== node && podCIDR && other.spec.podCIDR === podCIDR);
        const nodeProblemLines = [
          ...(nodeWithSameCidr === undefined
            ? []
            : [
                `Pod CIDR of ${node.metadata.name}:\tnode ${nodeWithSameCidr.metadata.name} has ${podCIDR} too. Remove one of them, and join it again`,
              ]),
          ...(networkCondition?.status === "True"
            ? [`Network of ${node.metadata.name}:\t${networkCondition.message}`]
            : []),
          ...(ingressCondition?.reason === "PortTaken"
            ? [`Ingress on ${node.metadata.name}:\t${ingressCondition.message}`]
            : []),
        ];
        isClusterHealthy = isClusterHealthy && nodeProblemLines.length === 0;
        lines.push(...nodeProblemLines);
        const messages = nodeProblemLines.map((line) => line.replace("\t", " "));
        nodeReports.push({ name: node.metadata.name, ready: isReady, problems: messages });
      }
      if (nodes.length === 0) {
        isClusterHealthy = false;
        lines.push("Nodes:\tnone registered");
      }
      // A pod in a crash loop also has the phase Running, so use the Ready condition.
      const isPodReady = (pod: Observed<Pod>) =>
        pod.status.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true;
      const ready = pods.filter(isPodReady).length;
      const completed = pods.filter(({ status }) => status.phase === "Succeeded").length;
      // An evicted pod never becomes ready. If nothing replaces it, its app is reported below.
      const notReady = pods.filter(({ status }) => status.reason !== "Evicted").length - ready - completed;
      report.pods = { ready, completed, notReady };
      lines.push(
        `Pods:\t${ready} ready, ${completed} completed, ${notReady} not ready`,
        `Workloads:\t${pluralize(outsideForks(deployments, namespaces).length, "deployment")}, ${pluralize(outsideForks(services, namespaces).length, "service")}`,
      );
      const [apps, forecasts, usageOf, sources, survival, manifestsReports, nodeStorage, relay] = await Promise.all([
        // "Closed routes" are the routes that the ingress proxy refuses to serve.
        readClosedRoutes(cli).then((closedRoutes) =>
          readApps(cli, { pods, services, closedRoutes, namespaces }, checkOptions),
        ),
        readNodeForecasts(cli),
        readUsage(cli, [undefined]),
        listSourcesOrEmpty(cli),
        nodes.length > 1 ? readSurvivalSection(api, checkOptions.isFresh) : undefined,
        readManifestsReports(api, membership?.members),
        readNodeStorage(cli, nodes, volumes),
        readRelayReport(api, checkOptions.isFresh),
      ]);
      const backupsProblem = backups && backupProblem(backups, now);
      const reportInput = {
        nowMs: now,
        servers: membership,
        connections,
        nodes,
        pods,
        volumes: volumes.filter((volume) => !isFork(volume)),
        claims: outsideForks(claims, namespaces),
        backups: backups && { problem: backupsProblem, state: backups },
        backupObjects,
        nodeStorage,
      };
      const updates = updateReports(namespaces ?? [], records, now);
      const found: FindingsFor<"status"> = {
        ...(apps instanceof StatusError ? noAppFindings : apps.found),
        ...volumeChecksOf(reportInput),
        passwordChanges: outsideForks(passwordChangeFindings(records), namespaces),
        releases: releaseFindings(records, namespaces, now),
        updates: updates.flatMap(({ problems }) => problems),
        sources: sourceFindings(sources),
        manifests: manifestFindings(manifestsReports),
        imageCopies: imageCopyFindings(nodes),
        disks: diskForecastFindings(forecasts),
        continuousBackups: walFindings(namespaces),
        drills: drillFindings(namespaces, pods),
        failovers: failoverFindings(reportInput, now),
        relay: relayFindings(relay),
      };
      // The JSON output keeps every finding, because existing scripts read them.
      const appProblems = appProblemsOf(found);
      const marked = markCovered([...appProblems, ...found.volumes, ...found.protection], reportInput);
      if (apps instanceof StatusError) {
        lines.push(`Apps:\tcannot be checked: ${apps.message}`);
        report.appsError = apps.message;
        areAppsUp = apps.code < 500;
      } else {
        const shownAppProblems = marked.slice(0, appProblems.length).filter(({ isCovered }) => !isCovered);
        lines.push(`Apps:\t${formatApps(apps.apps)}`, ...findingLines(shownAppProblems));
        report.apps = apps.apps.map(appToJson);
        report.appProblems = appProblems;
        areAppsUp = !hasHighSeverity(appProblems);
      }
      const memory = memorySection(apps instanceof StatusError ? [] : apps.apps, usageOf, forecasts);
      lines.push(...memory.lines);
      const shortNodes = nodes
        .filter(isMemoryShort)
        .map(({ metadata }) => metadata.name)
        .join(", ");
      if (shortNodes) lines.push(`\tMemory is short on ${shortNodes}, so idle apps are checked less often`);
      Object.assign(report, memory.report);
      await addOutsideData();
      lines.push(...(survival?.lines ?? []));
      Object.assign(report, survival?.report);
      const releaseProblems = [...found.passwordChanges, ...found.releases];
      areAppsUp = areAppsUp && !hasHighSeverity([...releaseProblems, ...found.updates]);
      const clusterProblems = [found.manifests, found.disks, found.continuousBackups, found.drills, found.relay];
      isClusterHealthy = isClusterHealthy && !hasHighSeverity(clusterProblems.flat());
      if (updates.length > 0) Object.assign(report, { updates });
      lines.push(...findingLines(releaseProblems), ...updateLines(updates), ...findingLines(found.updates));
      if (releaseProblems.length > 0) report.releaseProblems = releaseProblems;
      if (sources.length > 0) {
        lines.push(`Git sources:\t${sourceCounts(sources)}`, ...findingLines(found.sources));
        report.sourceProblems = found.sources;
      }
      if (relay !== undefined) {
        lines.push(relayLine(relay), ...findingLines(found.relay));
        Object.assign(report, { relay, relayProblems: found.relay });
      }
      if (manifestsReports.length > 0) {
        lines.push(`Manifests:\t${manifestsReports.map(manifestCounts).join("; ")}`, ...findingLines(found.manifests));
        report.manifestProblems = found.manifests;
      }
      if (found.imageCopies.length > 0) report.imageProblems = found.imageCopies;
      lines.push(...findingLines(found.imageCopies), ...findingLines(found.disks));
      report.diskProblems = found.disks;
      if (backups !== undefined) {
        const isOnDataDisk = backups.onDataDisk !== undefined && (membership?.members.length ?? 1) === 1;
        report.backups = {
          to: backups.to,
          last: backups.last,
          due: backups.due,
          checked: backups.checked,
          onDataDisk: isOnDataDisk || undefined,
          problem: backupsProblem,
        };
        isClusterHealthy = isClusterHealthy && backupsProblem === undefined;
        lines.push(
          `Backups:\t${backupsProblem ?? `${backups.last === undefined ? (backups.running ? "the first is running" : "none taken yet by the schedule") : `last taken ${backups.last} by the schedule`}, destination ${backups.to}`}`,
        );
        if (backups.lastManual !== undefined) lines.push(`\tThe last manual backup was taken ${backups.lastManual}`);
        if (isOnDataDisk)
          lines.push("\tNo copy is off this server: the destination is on the same file system as the data");
      }
      if (backups === undefined && builtIn !== undefined) {
        const { to, last, due, obstacle, problem, volumeProblem } = builtIn;
        Object.assign(report, { builtInBackups: { to, last, due, obstacle, problem: problem ?? volumeProblem } });
        lines.push(...builtInLines(builtIn).map((line, index) => `${index === 0 ? "Backups:" : ""}\t${line}`));
      }
      const reaches = appReaches([backups, builtIn], namespaces?.map(({ metadata }) => metadata.name) ?? []);
      if (reaches.length > 0) Object.assign(report, { backupReach: reaches });
      lines.push(...reachLines(reaches, (backups ?? builtIn)?.to, now).map((line) => `\t${line}`));
      const continuousBackups = (backupObjects.namespaces ?? []).flatMap(walStatusesOf);
      lines.push(...recoveryLines(continuousBackups), ...findingLines(found.continuousBackups));
      if (continuousBackups.length > 0)
        Object.assign(report, { continuousBackups, continuousBackupProblems: found.continuousBackups });
      const drills = drillStatus(backupObjects.namespaces ?? [], backups?.drill, now);
      lines.push(...drills.lines, ...findingLines(found.drills));
      if (drills.json.length > 0) Object.assign(report, { drills: drills.json, drillProblems: found.drills });
      const volumesReport = await readVolumesReport(cli, reportInput);
      // "Other data" is the backed-up data that is not in a volume, such as bind mounts.
      const otherData = otherDataReport(reportInput);
      Object.assign(report, volumesReport, otherData);
      const shownVolumes = { ...volumesReport, volumeProblems: marked.slice(appProblems.length) };
      lines.push(
        ...volumeLines(shownVolumes, otherDataLines(otherData), { isSingleServer: isSingleServer(reportInput) }),
      );
      lines.push(...backupNoteLines(otherData));
      lines.push(...failoverLines(found.failovers));
      isClusterHealthy = isClusterHealthy && !hasHighSeverity(volumesReport.volumeProblems);
      if (alerts !== undefined) {
        isClusterHealthy = isClusterHealthy && alerts.isHealthy;
        report.alerts = { healthy: alerts.isHealthy, message: alerts.text };
        lines.push(`Alerts:\t${alerts.text}`);
      }
      await printReport(isClusterHealthy);
    });
}

const hasHighSeverity = (findings: readonly Finding[]) => findings.some(({ severity }) => severity === "high");

const pluralize = (count: number, noun: string) => `${count} ${noun}${count === 1 ? "" : "s"}`;

const writeCheckPath = "/readyz/write";

/** Returns the reason for each failed /readyz check. Returns an empty list if the API is ready. */
async function readinessProblems(cli: Cli): Promise<string[]> {
  const { api } = await cli.session();
  const failureOf = async (path: string): Promise<string | undefined> => {
    try {
      for await (const _ of await api.stream({ method: "GET", path, accept: "*/*" }));
      return undefined;
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      // Only administrators may run the write check.
      return path === writeCheckPath && error.code < 500 ? undefined : error.message;
    }
  };
  const failure = await failureOf("/readyz");
  const reasonIn = (text: string | undefined) => text?.replace(/^.*internal server error: /, "").trim();
  if (failure === undefined) return [reasonIn(await failureOf(writeCheckPath)) ?? []].flat();
  const failedChecks = [...failure.matchAll(/^\[-\]([\w./-]+)/gm)].map((match) => match[1] ?? "");
  if (failedChecks.length === 0) return [failure];
  const texts = await Promise.all(
    failedChecks.map(async (name) => [name, await failureOf(`/readyz/${name}`)] as const),
  );
  return texts.map(([name, cause]) => reasonIn(cause) || name);
}
