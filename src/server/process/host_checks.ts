/** The installer's checks of the host, as `wherry up` runs them. */
import { z } from "zod";
import { readText } from "../../cluster/installation/files.ts";
import { defaultDockerHost } from "../../cluster/installation/local_node.ts";
import type { Disk } from "../../env/disk.ts";
import type { HostInspector } from "../../env/host_inspector.ts";
import type { Log } from "../../env/log.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { preflightFindings, rangeFindings } from "../../health/diagnosis/findings/preflight.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import type { Config } from "../config/config.ts";

type CheckedConfig = Pick<Config, "dataDir" | "dockerHost" | "disable" | "clusterCidr" | "serviceCidr">;

const AgentRanges = z.object({ settings: z.object({ clusterCidr: z.string(), serviceCidr: z.string() }) });

/** A new cluster could not work with these problems. Others, such as a full disk or a stopped Docker, can pass. */
const fatalIds: readonly Finding["id"][] = ["AddressesTaken", "DockerOld", "ProgramMissing"];

export async function checkHost(inspector: HostInspector, config: CheckedConfig): Promise<Finding[]> {
  const { dataDir, dockerHost = defaultDockerHost, clusterCidr, serviceCidr } = config;
  // A port that is taken fails the start with its own error.
  const hostInfo = await inspector.inspect({ dataDir, dockerHost, skipsProcesses: true });
  return [
    ...rangeFindings(hostInfo, { "cluster-cidr": clusterCidr, "service-cidr": serviceCidr }),
    ...preflightFindings(hostInfo, {}, /* runsPods */ !config.disable.includes("kubelet")),
  ];
}

/** An agent gets the cluster's ranges when it joins, not from its flags. */
export async function withAgentRanges(disk: Disk, config: CheckedConfig): Promise<CheckedConfig> {
  const state = await readText(disk, `${config.dataDir}/${agentStateFile}`);
  return state === undefined ? config : { ...config, ...AgentRanges.parse(JSON.parse(state)).settings };
}

/** The error message if no cluster must be created on a host with these findings. */
export function creationRefusal(findings: readonly Finding[]): string | undefined {
  const fatal = findings.filter(({ id, severity }) => severity === "high" && fatalIds.includes(id));
  const lines = fatal.map(({ finding, risk, command }) => `  ${finding}\n    Risk: ${risk}\n    ${command}`);
  return fatal.length === 0 ? undefined : `cannot create a cluster on this host:\n${lines.join("\n")}`;
}

export function logFindings(findings: readonly Finding[], log: Log): void {
  for (const { id, severity, finding, risk, command } of findings) {
    const fix = id === "AddressesTaken" ? "move that network, or this host, to other addresses" : command;
    if (severity !== "low") log[severity === "high" ? "warn" : "info"](finding, { risk, fix });
  }
}
