/** A server's side of its agents. See ../agent/DESIGN.md. */
import type { ClusterService } from "../../api/cluster_service.ts";
import type { ApiCoreOptions } from "../../api/registry/api_core.ts";
import type { VolumeService } from "../../api/volume_service.ts";
import type { Client } from "../../client/client.ts";
import type { Env } from "../../env/env.ts";
import type { HttpHandler } from "../../env/http.ts";
import type { KeyPair } from "../../env/pki.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { createJoinToken } from "../members/join_tokens.ts";
import { asStatus, type Datastore } from "../members/membership.ts";
import type { Config } from "../process/config.ts";
import { ConfigError } from "../process/settings.ts";
import { AgentAuthorizer } from "./authorizer.ts";
import { Enrollment } from "./enrollment.ts";
import { AgentRegistry } from "./registry.ts";
import { AgentRestriction } from "./restriction.ts";
import { RouteReferences } from "./route_references.ts";
import { withAgentRoutes } from "./routes.ts";
import { AgentTunnels } from "./tunnels.ts";
import { AgentVolumeCalls } from "./volume_calls.ts";

/** It opens before the API, which needs its rules. */
export interface AgentHub {
  readonly registry: AgentRegistry;
  readonly tunnels: AgentTunnels;
  readonly volumeCalls: AgentVolumeCalls;
  readonly nodeRules: NonNullable<ApiCoreOptions["nodeRules"]>;
  /** Call it once, when the API is open. */
  connect(
    api: { readonly admin: Client; readonly ca: KeyPair },
    clusterUid: string,
    volumes: VolumeService,
  ): AgentFront;
}

/** Extends what the API port serves. */
export interface AgentFront {
  handler(api: HttpHandler): HttpHandler;
  clusterService(members: ClusterService): ClusterService;
}

/** Rejects with ConfigError if an agent has this server's name. */
export async function openAgentHub(
  datastore: Datastore,
  config: Config,
  given: Env,
  lifecycle: Lifecycle,
): Promise<AgentHub> {
  const env = { ...given, log: given.log.with({ area: "agents" }) };
  const { nodeName, clusterDomain } = config;
  const registry = new AgentRegistry(datastore.store, env);
  await registry.load();
  if (registry.get(nodeName) !== undefined) throw new ConfigError(nameOfAgent(nodeName));
  lifecycle.run("agents", registry.run(lifecycle.ending));
  const tunnels = new AgentTunnels({ ...env, registry, servers: datastore.servers, nodeName });
  lifecycle.run("agent tunnels", tunnels.run(lifecycle.ending));
  lifecycle.onStop(() => tunnels.closeAll("this server is shutting down"));

  let admin: Client | undefined;
  let references: RouteReferences | undefined;
  const client = () => {
    if (admin === undefined) throw new StatusError(503, "ServiceUnavailable", "this server is starting", {});
    return admin;
  };
  const volumeCalls = new AgentVolumeCalls(tunnels, client);
  return {
    registry,
    tunnels,
    volumeCalls,
    nodeRules: (index) => ({
      authorizer: new AgentAuthorizer({
        registry,
        index,
        isRouteReference: (...object) => references?.has(...object) === true,
      }),
      admission: new AgentRestriction({ registry, index, client }),
    }),
    connect(api, clusterUid, volumes) {
      admin = api.admin;
      // A cluster without agents does not pay for these watches.
      const watchRoutes = () => {
        if (references === undefined && registry.list().some(({ ingress }) => ingress))
          references = new RouteReferences({ ...env, client: api.admin, clusterDomain }, lifecycle.ending);
      };
      watchRoutes();
      registry.onChange(watchRoutes);
      const enrollment = new Enrollment({ ...env, registry, datastore, client: admin, ca: api.ca, clusterUid, config });
      const parts = { ...env, enrollment, registry, tunnels, volumeCalls, volumes, client: admin };
      return {
        handler: (inner) => withAgentRoutes(inner, parts),
        clusterService: (members) => ({
          ...members,
          admit: (token, readApplicant) =>
            members.admit(token, async () => {
              const applicant = await readApplicant();
              if (registry.get(applicant.nodeName) === undefined) return applicant;
              throw new StatusError(409, "Conflict", nameOfAgent(applicant.nodeName), {});
            }),
          // Agents need a token with an external etcd too, although servers do not.
          createToken: (request) =>
            request.role === "agent"
              ? createJoinToken({ ...parts, authority: api.ca }, request)
              : members.createToken(request),
          agents: () =>
            registry
              .list()
              .map(({ name, ingress, joinedAt }) => ({ name, ingress, joinedAt, servers: tunnels.serversOf(name) })),
          async remove(name) {
            const isMember = datastore.cluster?.members().some((member) => member.name === name) === true;
            if (isMember || !(await asStatus(enrollment.remove(name)))) await members.remove(name);
          },
        }),
      };
    },
  };
}

const nameOfAgent = (name: string) =>
  `an agent named "${name}" is already in the cluster: choose another name, or, if that agent is permanently gone, ` +
  `remove it first: wherry member remove ${name}`;
