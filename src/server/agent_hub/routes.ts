/** The HTTP handler for agents: checks their certificates, serves their routes, and accepts their tunnels. */

import { errorResponse, jsonResponse } from "../../api/http/respond.ts";
import { revocableResponse } from "../../api/http/streams/revocable_response.ts";
import { describeIssues, type JsonBodyOptions, readJson } from "../../api/http/wherry/json_body.ts";
import { operationResponse } from "../../api/http/wherry/volume_route.ts";
import { storeUnavailable } from "../../api/registry/storage/object_storage.ts";
import type { RunNodeOperation } from "../../api/volume_service.ts";
import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpHandler, Peer, ProtocolSwitch } from "../../env/http.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { versionHeader } from "../../lib/version.ts";
import { imagesNamedByWorkloads } from "../../node/images/workload_images.ts";
import { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import { StoreError } from "../../store/store.ts";
import { checkJoinToken } from "../members/join_tokens.ts";
import {
  AgentImages,
  AgentJoinRequest,
  AgentOperationCall,
  AgentSyncRequest,
  agentPaths,
  connectedServer,
  hostIdHeader,
  tunnelProtocol,
} from "../tunnel/agent_protocol.ts";
import { HttpStreamHeader, serveHttpStream } from "../tunnel/http_stream.ts";
import { type Enrollment, isAgent } from "./enrollment.ts";
import type { HostGate } from "./host_gate.ts";
import { servePolicyPods } from "./policy_pods.ts";
import type { AgentRecord, AgentRegistry } from "./registry.ts";
import type { RouteSecrets } from "./route_secrets.ts";
import type { AgentTunnels } from "./tunnels.ts";
import type { VersionGate } from "./version_gate.ts";
import type { AgentVolumeCallAuthorizer } from "./volume_calls.ts";

export interface AgentRoutesOptions {
  /** The name of this server. */
  readonly nodeName: string;
  readonly enrollment: Enrollment;
  readonly registry: AgentRegistry;
  readonly routeSecrets: RouteSecrets;
  readonly tunnels: AgentTunnels;
  readonly hostGate: HostGate;
  readonly versionGate: VersionGate;
  readonly volumeCalls: AgentVolumeCallAuthorizer;
  readonly runNodeOperation: RunNodeOperation;
  /** A client with administrator rights. */
  readonly client: Client;
  readonly clock: Clock;
}

/** Has room for several thousand images. */
const imagesBodyOptions: JsonBodyOptions = {
  maxBytes: 2 * 1024 * 1024,
  createError: (issues) => badRequest(describeIssues(issues)),
};

/** Wraps the `api` handler with the routes for agents. The requests of all other clients pass through unchanged. */
export function withAgentRoutes(api: HttpHandler, options: AgentRoutesOptions): HttpHandler {
  const { enrollment, registry, tunnels, hostGate, versionGate, volumeCalls, runNodeOperation, client, clock } =
    options;

  const join = async (request: Request) => {
    const token = /^Bearer +(\S+) *$/i.exec(request.headers.get("authorization") ?? "")?.[1] ?? "";
    (await checkJoinToken({ client, clock }, token)).requireRole("agent");
    return jsonResponse(200, await enrollment.join(await readJson(request, AgentJoinRequest)));
  };

  const serve = async (request: Request, peer: Peer): Promise<Response> => {
    const agent = await enrollment.authenticate(peer);
    const url = new URL(request.url);
    switch (`${request.method} ${url.pathname}`) {
      case `POST ${agentPaths.sync}`: {
        const { ingress } = await readJson(request, AgentSyncRequest);
        const updatedAgent = agent.ingress && !ingress ? await enrollment.revokeIngressAccess(agent) : agent;
        return jsonResponse(200, enrollment.settingsOf(updatedAgent));
      }
      case `POST ${agentPaths.certificate}`:
        return jsonResponse(200, { certificatePem: await enrollment.issueCertificate(agent) });
      case `POST ${agentPaths.volumes}`: {
        const { body, ...target } = await readJson(request, AgentOperationCall);
        await volumeCalls.authorize(agent.name, { ...target, body }, agent.ingress);
        const nodeName = target.nodeName === connectedServer ? options.nodeName : target.nodeName;
        return operationResponse(request.signal, (signal) =>
          runNodeOperation({ ...target, nodeName, body, access: "servers", signal }),
        );
      }
      case `GET ${agentPaths.pods}`:
        return servePolicyPods(client, url.searchParams);
      case `POST ${agentPaths.images}`: {
        const { images } = await readJson(request, AgentImages, imagesBodyOptions);
        return jsonResponse(200, { images: await imagesNamedByWorkloads(client, images) });
      }
      default:
        return (await options.routeSecrets.serve(agent.name, request.method, url)) ?? api.fetch(request, peer);
    }
  };

  /** Calls `revoke` once the agent is removed or loses its Ingress permission. Returns a function that unsubscribes. */
  const onRevoked = ({ name, id, ingress }: AgentRecord, revoke: () => void) => {
    const check = () => {
      const record = registry.get(name);
      if (record?.id !== id || (ingress && !record.ingress)) revoke();
    };
    check();
    return registry.onChange(check);
  };

  /**
   * Calls `revoke` when the agent's record switches to a host other than `hostId`, which means that another host now
   * uses this agent's identity. Returns a function that unsubscribes.
   */
  const onHostReplaced = ({ name, host: initialHost }: AgentRecord, hostId: string, revoke: () => void) => {
    let lastHostId = initialHost?.id;
    const check = () => {
      const currentHostId = registry.get(name)?.host?.id;
      if (currentHostId !== lastHostId && currentHostId !== hostId) revoke();
      lastHostId = currentHostId;
    };
    check();
    return registry.onChange(check);
  };

  /**
   * Serves a request that does not come through a tunnel, for example from kubectl with an agent's certificate. If the
   * request is a watch, it ends when the agent's access is revoked.
   */
  const serveDirectly = async (request: Request, peer: Peer): Promise<Response> => {
    const agent = await enrollment.authenticate(peer);
    const response = await serve(request, peer);
    if (response.body === null || response.headers.has("content-length")) return response;
    return revocableResponse(response, (revoke) => onRevoked(agent, revoke));
  };

  const acceptTunnel = async (request: Request, peer: Peer): Promise<ProtocolSwitch> => {
    const agent = await enrollment.authenticate(peer);
    const { origin, pathname } = new URL(request.url);
    if (pathname !== agentPaths.tunnel || request.headers.get("upgrade") !== tunnelProtocol)
      throw badRequest(`an agent can upgrade a connection only to ${tunnelProtocol}, at ${agentPaths.tunnel}`);
    const host = { id: request.headers.get(hostIdHeader)?.slice(0, 64) ?? "", address: peer.address };
    const version = request.headers.get(versionHeader)?.slice(0, 64);
    versionGate.admit(agent.name, version);
    await hostGate.admit(agent, host);
    return {
      upgradeHeaders: new Headers({ connection: "Upgrade", upgrade: tunnelProtocol }),
      async serveRaw(connection) {
        const isPermitted = Promise.withResolvers<boolean>();
        const tunnel = new Tunnel({
          connection,
          clock,
          isDialer: false,
          async serve(header, stream) {
            if (!(await isPermitted.promise)) return;
            await serveHttpStream(HttpStreamHeader.parse(header), stream, origin, (tunneledRequest) =>
              serve(tunneledRequest, peer).catch(toErrorResponse),
            );
          },
        });
        isPermitted.resolve(version !== undefined || versionGate.check(agent.name, tunnel));
        if (version === undefined && !(await isPermitted.promise)) return;
        const unsubscribe = onRevoked(agent, () => tunnel.close("its rights were revoked"));
        const unsubscribeHost = onHostReplaced(agent, host.id, () => tunnel.close("another host has taken its place"));
        await tunnels.registerUntilClosed(agent.name, host, tunnel).finally(unsubscribe).finally(unsubscribeHost);
      },
    };
  };

  return {
    fetch(request, peer) {
      if (request.method === "POST" && request.url.endsWith(agentPaths.join))
        return join(request).catch(toErrorResponse);
      return isAgent(peer) ? serveDirectly(request, peer).catch(toErrorResponse) : api.fetch(request, peer);
    },
    upgrade: (request, peer) =>
      isAgent(peer) ? acceptTunnel(request, peer).catch(toErrorResponse) : api.upgrade(request, peer),
  };
}

function toErrorResponse(error: unknown): Response {
  if (error instanceof StatusError) return errorResponse(error);
  if (error instanceof StoreError) return errorResponse(storeUnavailable(error));
  throw error;
}
