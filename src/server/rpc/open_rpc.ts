/** Connects a server to the other nodes. See ../../cluster/rpc/DESIGN.md. */

import type { ApiHandler } from "../../api/http/app.ts";
import type { RunNodeOperation } from "../../api/volume_service.ts";
import { callAll, type GroupCall } from "../../cluster/rpc/call_all.ts";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { CallCredentials } from "../../cluster/rpc/credentials.ts";
import { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Env } from "../../env/env.ts";
import type { HttpClient, HttpHandler } from "../../env/http.ts";
import type { KeyPair } from "../../env/pki.ts";
import type { KubeletLink, KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { AgentTunnels } from "../agent_hub/tunnels.ts";
import type { AgentVolumeCallAuthorizer } from "../agent_hub/volume_calls.ts";
import type { Servers } from "../members/membership.ts";
import { kubeletViaTunnel } from "../tunnel/kubelet_stream.ts";
import { callOperationViaTunnel } from "../tunnel/operation_stream.ts";
import type { ServerAddress } from "./node_link.ts";
import { NodeRouter } from "./router.ts";
import { type ApiUser, ServerLinks } from "./server_links.ts";
import { withServerRoutes } from "./server_routes.ts";
import { witnessLink } from "./witness_link.ts";

export type RpcEnv = Pick<Env, "clock" | "httpClient" | "httpRelay">;

export interface RpcOptions {
  readonly nodeName: string;
  readonly ca: KeyPair;
  readonly servers: Pick<Servers, "urlOf" | "otherNames">;
  /**
   * The Raft cluster through which witnesses (vote-only members) are reached. Undefined with an external etcd, which
   * has no witnesses.
   */
  readonly cluster: Parameters<typeof witnessLink>[0] | undefined;
  readonly tunnels: Pick<AgentTunnels, "newestTunnelTo" | "forwardingUrlFor">;
  /** Lets an agent call other nodes while it runs a volume operation for this server. */
  readonly volumeCalls: Pick<AgentVolumeCallAuthorizer, "runWithDelegation">;
  /** This node's kubelet, once it runs. */
  readonly kubelet: () => KubeletLink | undefined;
  readonly stopSignal: AbortSignal;
}

export interface Rpc {
  /** The operations that this node serves. */
  readonly handlers: NodeRpcServer;
  /** Calls any node with the permissions of a server. */
  readonly nodeRpc: NodeRpcClient;
  /** Sends a call to every other server, even to those that appear to be down. */
  readonly callServers: GroupCall;
  /** Delivers an already authorized request to its target node. */
  readonly route: RunNodeOperation;
  readonly kubelets: KubeletLookup;
  /** Returns an HTTP client that sends API requests as `user` to the server at `url`. */
  apiClientFor(url: string, user: ApiUser): HttpClient;
  /** Wraps the `inner` handler with the route that serves RPC calls from other servers. */
  withRpcRoute(inner: HttpHandler, api: Pick<ApiHandler, "fetchAs">): HttpHandler;
}

export function openRpc(options: RpcOptions, env: RpcEnv): Rpc {
  const { nodeName, ca, servers, cluster, tunnels, volumeCalls, stopSignal } = options;
  const { clock } = env;
  const handlers = new NodeRpcServer(nodeName, clock, stopSignal);
  const credentials = new CallCredentials(ca.privateKeyPem, clock);
  const links = new ServerLinks({ ...env, caPem: ca.certificatePem, credentials });
  const serverNamed = (name: string): ServerAddress | undefined => {
    const url = servers.otherNames().includes(name) ? servers.urlOf(name) : undefined;
    return url === undefined ? undefined : { name, url };
  };
  const serverAt = (url: string | undefined): ServerAddress | undefined => {
    const name = servers.otherNames().find((name) => servers.urlOf(name) === url);
    return name === undefined ? undefined : serverNamed(name);
  };
  const router = new NodeRouter({
    nodeName,
    localLink: {
      open: async (request) => handlers.open(request),
      get kubelet() {
        return options.kubelet();
      },
    },
    agentLink(name) {
      const tunnel = tunnels.newestTunnelTo(name);
      if (tunnel === undefined) return undefined;
      return {
        open: (request) => volumeCalls.runWithDelegation(request, () => callOperationViaTunnel(tunnel, request)),
        kubelet: kubeletViaTunnel(tunnel, name),
      };
    },
    witnessLink: (name) => cluster && witnessLink(cluster, name, clock, stopSignal),
    nextHopTo: (name) => serverNamed(name) ?? serverAt(tunnels.forwardingUrlFor(name)),
    linkVia: (server, name) => links.link(server, name),
  });
  const nodeRpc = createNodeRpcClient((request) => router.open({ ...request, access: "servers" }), clock);
  return {
    handlers,
    nodeRpc,
    callServers: (operation, request, timeoutMs) =>
      callAll(nodeRpc, servers.otherNames(), operation, request, { timeoutMs }),
    route: (request) => router.open(request),
    kubelets: (name) => router.kubelet(name),
    apiClientFor(url, user) {
      const server = serverAt(url);
      if (server !== undefined) return links.api(server, user);
      return { fetch: () => Promise.reject(new Error("it is no longer a server of this cluster")) };
    },
    withRpcRoute: (inner, api) => withServerRoutes(inner, api, { nodeName, router, credentials, clock, stopSignal }),
  };
}
