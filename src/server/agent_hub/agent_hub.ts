/** The server-side support for agents (worker nodes that run no store). See ../agent/DESIGN.md. */

import type { ClusterService } from "../../api/cluster_service.ts";
import type { NodeIndex } from "../../api/rbac/node_index.ts";
import type { ApiCoreOptions } from "../../api/registry/api_core.ts";
import type { RunNodeOperation } from "../../api/volume_service.ts";
import type { Client } from "../../client/client.ts";
import type { Env } from "../../env/env.ts";
import type { HttpHandler } from "../../env/http.ts";
import type { KeyPair } from "../../env/pki.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { createJoinToken } from "../members/join_tokens.ts";
import { type Datastore, withStatusErrors } from "../members/membership.ts";
import { NodeRecords } from "../records/node_records.ts";
import { PodCidrs } from "../records/pod_cidrs.ts";
import { AgentAuthorizer } from "./authorizer.ts";
import { Enrollment } from "./enrollment.ts";
import { HostGate } from "./host_gate.ts";
import { ImageGrants } from "./image_grants.ts";
import { AgentRegistry } from "./registry.ts";
import { AgentRestriction } from "./restriction.ts";
import { RouteReferences } from "./route_references.ts";
import { RouteSecrets } from "./route_secrets.ts";
import { withAgentRoutes } from "./routes.ts";
import { AgentTunnels } from "./tunnels.ts";
import { VersionGate } from "./version_gate.ts";
import { AgentVolumeCallAuthorizer } from "./volume_calls.ts";

/**
 * The components that serve agents. The hub is opened before the API, because the API needs the hub's authorization and
 * admission rules.
 */
export interface AgentHub {
  readonly registry: AgentRegistry;
  readonly records: NodeRecords;
  readonly podCidrs: PodCidrs;
  readonly tunnels: AgentTunnels;
  readonly imageGrants: ImageGrants;
  readonly volumeCalls: AgentVolumeCallAuthorizer;
  readonly createNodeAccessControl: NonNullable<ApiCoreOptions["createNodeAccessControl"]>;
  /** Connects the hub to the API, and returns the handlers for agents. Call it once, after the API has opened. */
  connect(
    api: { readonly admin: Client; readonly ca: KeyPair },
    clusterUid: string,
    runVolumeOperation: RunNodeOperation,
  ): AgentApiWrappers;
}

/** Adds the agents' routes and member operations to the API port. */
export interface AgentApiWrappers {
  wrapHandler(api: HttpHandler): HttpHandler;
  wrapClusterService(clusterService: ClusterService): ClusterService;
}

/** Loads the registry of agents and starts the hub. Throws ConfigError if an agent has this server's name. */
export async function openAgentHub(
  datastore: Datastore,
  config: Config,
  serverEnv: Env,
  lifecycle: Lifecycle,
): Promise<AgentHub> {
  const env = { ...serverEnv, log: serverEnv.log.with({ area: "agents" }) };
  const { nodeName, clusterDomain } = config;
  const registry = new AgentRegistry(datastore.store, env);
  await registry.load();
  if (registry.get(nodeName) !== undefined) throw new ConfigError(nameTakenMessage(nodeName));
  lifecycle.trackTask("agents", registry.run(lifecycle.stopSignal));
  const tunnels = new AgentTunnels({ ...env, registry, servers: datastore.servers, nodeName });
  lifecycle.trackTask("agent tunnels", tunnels.run(lifecycle.stopSignal));
  lifecycle.onStop(() => tunnels.closeAll("this server is shutting down"));

  let admin: Client | undefined;
  let routeReferences: RouteReferences | undefined;
  let nodeIndex: NodeIndex | undefined;
  const client = () => {
    if (admin === undefined) throw new StatusError(503, "ServiceUnavailable", "this server is starting", {});
    return admin;
  };
  const records = new NodeRecords(datastore, registry);
  // With an external etcd, `records` omits servers that are down, so also ask `isReachable`. It returns true or false
  // for any known server, and undefined for other names.
  const isServer = (name: string) =>
    name === nodeName || records.get(name)?.role === "server" || datastore.servers.isReachable(name) !== undefined;
  const podCidrs = new PodCidrs({ registry, client, clusterCidr: config.clusterCidr, isServer });
  const volumeCalls = new AgentVolumeCallAuthorizer(client);
  const imageGrants = new ImageGrants();
  return {
    registry,
    imageGrants,
    records,
    podCidrs,
    tunnels,
    volumeCalls,
    createNodeAccessControl(index) {
      nodeIndex = index;
      return {
        authorizer: new AgentAuthorizer({
          registry,
          index,
          imageGrants,
          isConfigMapUsedByRoutes: (...object) => routeReferences?.has("configmaps", ...object) === true,
        }),
        admission: new AgentRestriction({
          registry,
          index,
          client,
          serverName: nodeName,
          clusterCidrs: [config.clusterCidr, config.serviceCidr],
          tunnelAddresses: (agent) => tunnels.tunnelsTo(agent).map(({ host }) => host.address),
        }),
      };
    },
    connect(api, clusterUid, runNodeOperation) {
      admin = api.admin;
      // RouteReferences starts watches, so create it only once an agent serves Ingresses.
      const watchRoutesIfNeeded = () => {
        if (routeReferences === undefined && registry.list().some(({ ingress }) => ingress))
          routeReferences = new RouteReferences({ ...env, client: api.admin, clusterDomain }, lifecycle.stopSignal);
      };
      watchRoutesIfNeeded();
      registry.onChange(watchRoutesIfNeeded);
      const enrollment = new Enrollment({
        ...env,
        registry,
        podCidrs,
        datastore,
        client: admin,
        ca: api.ca,
        clusterUid,
        config,
      });
      const hostGate = new HostGate({ ...env, registry, tunnels });
      const versionGate = new VersionGate(env);
      // Resolves to true if an agent was removed. Skips `enrollment.remove` if the name is known to be a server or a
      // witness, because that call would fail while the cluster has no quorum.
      const removeIfAgent = async (name: string) =>
        (records.get(name)?.role ?? "agent") === "agent" && enrollment.remove(name);
      const routeSecrets = new RouteSecrets({
        client: admin,
        clock: env.clock,
        references: () => routeReferences,
        servesIngress: (agent) => registry.get(agent)?.ingress === true,
        isUsedByCachedPod: (...secret) => nodeIndex?.needsSecret(...secret) === true,
      });
      const routeOptions = {
        ...env,
        nodeName,
        routeSecrets,
        enrollment,
        registry,
        tunnels,
        hostGate,
        versionGate,
        volumeCalls,
        runNodeOperation,
        client: admin,
      };
      return {
        wrapHandler: (inner) => withAgentRoutes(inner, routeOptions),
        wrapClusterService: (clusterService) => ({
          ...clusterService,
          // An agent needs a join token even with an external etcd, where servers join without a token.
          createToken: (request) =>
            request.role === "agent"
              ? createJoinToken({ ...routeOptions, ca: api.ca }, request)
              : clusterService.createToken(request),
          agents: () =>
            registry.list().map(({ name, ingress, joinedAt, clone }) => ({
              name,
              ingress,
              joinedAt,
              servers: tunnels.serversOf(name),
              refusedVersion: versionGate.refusedVersionOf(name),
              ...(clone && { clone: { address: clone.address, refusedAt: clone.refusedAt } }),
            })),
          // Try to remove an agent first. Versions before 0.1.1 allowed a server or a witness to have the same name as
          // an agent, and in that case only the agent is removed.
          async remove(name) {
            if (!(await withStatusErrors(removeIfAgent(name)))) await clusterService.remove(name);
          },
        }),
      };
    },
  };
}

const nameTakenMessage = (name: string) =>
  `an agent named "${name}" is already in the cluster: choose another name, or, if that agent is permanently gone, ` +
  `remove it first: wherry member remove ${name}`;
