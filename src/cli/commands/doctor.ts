import { Command, Option } from "@commander-js/extra-typings";
import { closedRouteFindings } from "../../diagnosis/closed_routes.ts";
import { type ClusterFacts, clusterFindings, sharedPorts } from "../../diagnosis/cluster_findings.ts";
import { type Finding, gravities } from "../../diagnosis/finding.ts";
import { beforeInstallFindings, machineFindings } from "../../diagnosis/machine_findings.ts";
import type { MachineFacts } from "../../env/machine_facts.ts";
import type { Cli } from "../cli.ts";
import { readClosedRoutes } from "../doctor/closed_routes.ts";
import { nodeCertificates, readClusterFacts } from "../doctor/cluster_facts.ts";
import { findingText } from "../doctor/findings_text.ts";
import { mendAll } from "../doctor/mend.ts";
import { writeBundle } from "../doctor/write_bundle.ts";
import { ExitWith, failureText, UsageError } from "../failure.ts";
import { absolutePath } from "../path.ts";
import { textWidth, wrapped } from "../wrapped.ts";

export function define(cli: Cli) {
  return new Command()
    .description("What endangers the cluster and this machine, the worst first, each with the command that mends it")
    .option("--fix", "run the commands that mend by themselves, after asking for each")
    .option("-y, --yes", "with --fix: do not ask")
    .option("--bundle <file>", "write what was found, and how all is, into a file without secrets, to show somebody")
    .option("--before-install", "only this machine, and what matters before Wherry is on it")
    .option("--data-dir <dir>", "the node's data directory (that of the node that runs, else /var/lib/wherry)")
    .option("--docker-host <url>", "the node's Docker Engine (WHERRY_DOCKER_HOST, DOCKER_HOST, else the local socket)")
    .addOption(new Option("-o, --output <format>", "json: for programs").choices(["json"]))
    .addHelpText(
      "after",
      "\nEnds with 1 while something of high or medium risk is found.\n\nExamples:\n  wherry doctor\n  wherry doctor --fix\n  wherry doctor --bundle report.txt",
    )
    .action(async ({ fix, yes, bundle, output, beforeInstall, ...flags }) => {
      if (yes === true && fix !== true) throw new UsageError("--yes goes with --fix");
      const dataDir = await dataDirectory(cli, flags.dataDir);
      if (beforeInstall === true) return checkBeforeInstall(cli, dataDir, flags.dockerHost);
      const machine = await machineFacts(cli, dataDir, flags.dockerHost);
      const cluster = await readClusterFacts(cli).catch((error: unknown) => failureText(error));
      const canList = typeof cluster !== "string" && cluster.servers?.hasQuorum !== false;
      const findings = byGravity([
        ...allFindings(machine, cluster, await nodeCertificates(cli, dataDir)),
        ...closedRouteFindings(canList ? await readClosedRoutes(cli) : []),
      ]);
      if (output === "json") await cli.print(JSON.stringify(findings, null, 4));
      else {
        const width = textWidth(cli.env.terminal);
        for (const finding of findings) await cli.print(`${findingText(finding, width)}\n`);
        await cli.print(wrapped(summary(findings, machine), width).join("\n"));
      }
      if (bundle !== undefined)
        await writeBundle(cli, absolutePath(cli.env.workingDirectory, bundle), { findings, machine, cluster });
      const left = fix === true ? await mendAll(cli, findings, yes === true) : findings;
      if (left.some(({ gravity }) => gravity !== "low")) throw new ExitWith(1);
    });
}

/** Ends with 1 for what keeps Wherry from running; the rest can be mended later. */
async function checkBeforeInstall(cli: Cli, dataDir: string, dockerHost: string | undefined): Promise<void> {
  const facts = await inspect(cli, dataDir, dockerHost);
  const isThere = await cli.env.disk.exists(dataDir);
  const found = byGravity([...machineFindings(facts), ...(isThere ? [] : beforeInstallFindings(facts))]);
  for (const finding of found) await cli.print(`\n${findingText(finding, textWidth(cli.env.terminal))}`);
  if (found.some(({ gravity }) => gravity === "high")) throw new ExitWith(1);
  await cli.print(`${found.length === 0 ? "" : "\n"}Wherry can run here.`);
}

/** Undefined: there is no node on this machine, whose state then matters to nobody. */
async function machineFacts(cli: Cli, dataDir: string, dockerHost?: string): Promise<MachineFacts | undefined> {
  return (await cli.env.disk.exists(dataDir)) ? inspect(cli, dataDir, dockerHost) : undefined;
}

function inspect(cli: Cli, dataDir: string, dockerHost: string | undefined): Promise<MachineFacts> {
  const { environment, machine } = cli.env;
  const host = dockerHost ?? (environment.WHERRY_DOCKER_HOST || environment.DOCKER_HOST);
  return machine.inspect({ dataDir, dockerHost: host || "unix:///var/run/docker.sock" });
}

async function dataDirectory({ env }: Cli, named: string | undefined): Promise<string> {
  const said = named ?? (env.environment.WHERRY_DATA_DIR || undefined);
  return said === undefined
    ? ((await env.runningNode()) ?? "/var/lib/wherry")
    : absolutePath(env.workingDirectory, said);
}

function allFindings(
  machine: MachineFacts | undefined,
  cluster: ClusterFacts | string,
  own: ClusterFacts["certificates"],
): Finding[] {
  return [
    ...(typeof cluster === "string"
      ? [unreachable(cluster, machine)]
      : clusterFindings({ ...cluster, certificates: [...own, ...cluster.certificates] })),
    ...(machine === undefined ? [] : machineFindings(machine, typeof cluster === "string" ? [] : sharedPorts(cluster))),
  ];
}

function byGravity(found: readonly Finding[]): Finding[] {
  return gravities.flatMap((gravity) => found.filter((finding) => finding.gravity === gravity));
}

function unreachable(why: string, machine: MachineFacts | undefined): Finding {
  return {
    id: "ApiAway",
    gravity: "high",
    finding: `the API does not answer: ${why.replace(/^error: /, "")}`,
    risk: "nothing can be changed or repaired; pods that run go on",
    command: machine?.units === undefined ? "wherry up" : "journalctl -u wherry -n 30; systemctl restart wherry",
    mends: false,
  };
}

function summary(findings: readonly Finding[], machine: MachineFacts | undefined): string {
  const where =
    machine === undefined ? "the cluster (there is no node on this machine)" : "the cluster and this machine";
  if (findings.length === 0) return `Looked at ${where}: all is well.`;
  const count = (wanted: Finding["gravity"]) => findings.filter(({ gravity }) => gravity === wanted).length;
  const parts = gravities.flatMap((gravity) => (count(gravity) === 0 ? [] : [`${count(gravity)} ${gravity}`]));
  const mends = findings.filter((finding) => finding.mends).length;
  const hint =
    mends === 0 ? "" : `; wherry doctor --fix mends ${mends === findings.length ? "them" : `${mends} of them`}`;
  return `Looked at ${where}. Risks: ${parts.join(", ")}${hint}.`;
}
