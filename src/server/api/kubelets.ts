/** Finds a node's kubelet: the local one directly, an agent's through its tunnel, and others through their servers. */
import type { KubeletDirectory, KubeletLink, PodRef } from "../../api/kubelet_link.ts";
import { remoteKubelet } from "../../api/remote_kubelet.ts";
import type { Client } from "../../client/client.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { WebSocketClient } from "../../env/http.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import type { Dialer } from "../../node/host.ts";
import type { AgentTunnels } from "../agent_hub/tunnels.ts";
import type { Datastore } from "../members/membership.ts";
import type { Config } from "../process/config.ts";
import { tunnelKubelet } from "../tunnel/kubelet_stream.ts";
import type { ApiServer } from "./api_server.ts";

export interface KubeletsEnv extends Env {
  readonly dialer: Dialer;
  readonly webSocketClient: WebSocketClient;
}

const dialLimitMs = 10_000;

/** `own`: undefined until the kubelet runs. */
export function kubeletDirectory(
  {
    api,
    datastore,
    tunnels,
  }: { readonly api: ApiServer; readonly datastore: Datastore; readonly tunnels: AgentTunnels },
  own: () => KubeletLink | undefined,
  config: Config,
  env: KubeletsEnv,
): KubeletDirectory {
  const { httpClient, webSocketClient } = env;
  const connect = (pod: PodRef, port: number) => connectToPod(api.admin, env, pod, port);
  const token = () => api.core.authentication.servers.issue(config.nodeName);
  return (nodeName) => {
    if (nodeName === config.nodeName) return own();
    const tunnel = tunnels.to(nodeName);
    if (tunnel !== undefined) return tunnelKubelet(tunnel, nodeName);
    const server = datastore.servers.urlOf(nodeName) ?? tunnels.forwardUrl(nodeName);
    if (server === undefined) return undefined;
    const { certificatePem: caPem } = api.ca;
    return remoteKubelet({ nodeName, httpClient, webSocketClient, server, caPem, token, connect });
  };
}

/** Over the pods' network, which leads to the pods of every node. */
async function connectToPod(client: Client, { clock, dialer }: KubeletsEnv, pod: PodRef, port: number) {
  const { status } = await client.get(podKind, { namespace: pod.namespace, name: pod.name });
  if (!status.podIP) throw badRequest(`pod "${pod.name}" has no IP address yet: it is ${status.phase}`);
  const limit = abortAfter(clock, dialLimitMs);
  try {
    return await dialer.connect(status.podIP, port, limit.signal);
  } catch (cause) {
    throw new StatusError(500, "InternalError", `cannot forward to port ${port} of pod "${pod.name}"`, {}, cause);
  } finally {
    limit.cancel();
  }
}
