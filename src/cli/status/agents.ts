/**
 * Reads the status of agents, which are nodes that run pods but no API server. The status comes either from a server,
 * which reports all agents, or from the agent on this host.
 */

import { z } from "zod";
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { findLocalNode } from "../../cluster/installation/local_node.ts";
import { abortAfter } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import type { Cli } from "../cli.ts";

const Agent = z.object({
  name: z.string(),
  // The servers that the agent is connected to.
  servers: z.array(z.string()),
  ingress: z.boolean(),
  joinedAt: z.string(),
  // A second host that tried to connect with this agent's key, and was rejected.
  clone: z.object({ address: z.string(), refusedAt: z.string() }).optional(),
  refusedVersion: z.string().optional(),
});
export type Agent = z.infer<typeof Agent>;

/** Lists the agents. Empty if the user may not list them. */
export async function readAgents(api: ApiConnection): Promise<Agent[]> {
  const response = await api.json({ method: "GET", path: "/wherry/v1/agents" }).catch(() => undefined);
  return z.object({ agents: z.array(Agent) }).safeParse(response).data?.agents ?? [];
}

/** Summarises the agents, such as "3 of 4 connected; disconnected: a1". */
export function agentsText(agents: readonly Agent[]): string {
  const disconnected = agents.filter(({ servers }) => servers.length === 0).map(({ name }) => name);
  const connected = `${agents.length - disconnected.length} of ${agents.length} connected`;
  return disconnected.length === 0 ? connected : `${connected}; disconnected: ${disconnected.join(", ")}`;
}

const AgentState = z.object({
  nodeName: z.string(),
  // `entryPoint` is the URL through which the agent joined. It is set only if that URL is not in `servers`.
  settings: z.object({ servers: z.array(z.string()), entryPoint: z.string().optional() }),
});
const NodeStatus = z.object({
  status: z.object({
    conditions: z.array(z.object({ type: z.string(), status: z.string(), message: z.string().optional() })).default([]),
  }),
});
const probeTimeoutMs = 5000;

export interface LocalAgent {
  readonly nodeName: string;
  /** `problem` is undefined if the server responds and accepts the agent's certificate. */
  readonly servers: readonly { readonly url: string; readonly problem: string | undefined }[];
  /** The Node's Ready condition. Undefined if no server responds, or if the Node has no such condition. */
  readonly ready: { readonly status: string; readonly message?: string | undefined } | undefined;
}

/**
 * Checks the local agent's connectivity by requesting its Node from every server. Returns undefined if `dataDir` is not
 * an agent's data directory, or cannot be read.
 */
async function inspectLocalAgent({ env }: Pick<Cli, "env">, dataDir: string): Promise<LocalAgent | undefined> {
  const read = async (path: string) => new TextDecoder().decode(await env.disk.readFile(`${dataDir}/${path}`));
  const files = await Promise.all([
    read(agentStateFile),
    read("pki/ca.crt"),
    read("pki/node.crt"),
    read("pki/node.key"),
  ]).catch(() => undefined);
  if (files === undefined) return undefined;
  const [state, caPem, certificatePem, privateKeyPem] = files;
  const { nodeName, settings } = AgentState.parse(JSON.parse(state));
  const probe = async (url: string) => {
    const timeout = abortAfter(env.clock, probeTimeoutMs);
    try {
      const init = { tls: { caPem, certificatePem, privateKeyPem }, signal: timeout.signal };
      const response = await env.httpClient.fetch(`${url}/api/v1/nodes/${nodeName}`, init);
      if (!response.ok) throw parseStatusError(response.status, await response.text());
      const { conditions } = NodeStatus.parse(await response.json()).status;
      return { url, problem: undefined, ready: conditions.find(({ type }) => type === "Ready") };
    } catch (error) {
      const problem = timeout.signal.aborted ? `no response within ${probeTimeoutMs / 1000} s` : describeError(error);
      return { url, problem, ready: undefined };
    } finally {
      timeout.cancel();
    }
  };
  const urls = [...(settings.entryPoint === undefined ? [] : [settings.entryPoint]), ...settings.servers];
  const servers = await Promise.all(urls.map(probe));
  return { nodeName, servers, ready: servers.find(({ ready }) => ready !== undefined)?.ready };
}

/**
 * Inspects the agent on this host, but only if there is no kubeconfig. With a kubeconfig, the command reports on the
 * whole cluster instead.
 */
export async function inspectAgentIfNoKubeconfig(cli: Cli, dataDir?: string): Promise<LocalAgent | undefined> {
  if (cli.env.isClient) return undefined;
  if (
    await cli.session().then(
      () => true,
      () => false,
    )
  )
    return undefined;
  return inspectLocalAgent(cli, (await findLocalNode(cli.env, { dataDir })).dataDir);
}

/** Formats the status of the agent on this host for `wherry status`. */
export function localAgentLines({ nodeName, servers, ready }: LocalAgent): string[] {
  const notReadyText = ready === undefined ? "unknown" : `NotReady (${ready.message || "no status reported"})`;
  return [
    "Role:\tagent; to see the whole cluster, run wherry status on a server",
    `Node ${nodeName}:\t${ready?.status === "True" ? "Ready" : notReadyText}`,
    ...servers.map(({ url, problem }) => `Server ${url}:\t${problem ?? "reachable"}`),
  ];
}
