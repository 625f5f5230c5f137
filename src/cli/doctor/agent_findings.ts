/**
 * Computes the `wherry doctor` findings on an agent (a worker node). They cover only the agent itself, because an agent
 * cannot read the rest of the cluster's state.
 */
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { LocalAgent } from "../status/agents.ts";

export function localAgentFindings({ nodeName, servers, ready: readyCondition }: LocalAgent): Finding[] {
  const failed = servers.filter(({ problem }) => problem !== undefined);
  const areAllUnreachable = failed.length === servers.length;
  const findings = failed.map(
    ({ url, problem }): Finding => ({
      id: "AgentServerUnreachable",
      about: url,
      severity: areAllUnreachable ? "high" : "low",
      finding: `this agent cannot use the server ${url}: ${problem}`,
      risk: areAllUnreachable
        ? "its pods keep running, but get no changes, and the cluster replaces them on other nodes"
        : "the agent cannot fail over to that server",
      command: `curl -k ${url}/readyz`,
      autoFixable: false,
    }),
  );
  if (areAllUnreachable || readyCondition?.status === "True") return findings;
  const notReady: Finding = {
    id: "NodeNotReady",
    about: nodeName,
    severity: "high",
    finding: `the node ${nodeName} is not ready${readyCondition?.message ? `: ${readyCondition.message}` : ""}`,
    risk: "its pods are unavailable, or will be re-created on other nodes",
    command: "journalctl -u wherry -n 30",
    autoFixable: false,
  };
  return [notReady, ...findings];
}
