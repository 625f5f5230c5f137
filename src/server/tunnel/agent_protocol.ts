/**
 * The HTTP paths and messages between agents and servers. An agent and a server may run different releases, so unknown
 * fields are ignored.
 */
import { z } from "zod";
import { dnsNameSchema } from "../config/settings.ts";

export const agentPaths = {
  /**
   * An agent joins the cluster by sending a POST request with a join token to this path. All other paths require an
   * agent's certificate.
   */
  join: "/wherry/v1/agent/join",
  tunnel: "/wherry/v1/agent/tunnel",
  sync: "/wherry/v1/agent/sync",
  certificate: "/wherry/v1/agent/certificate",
  /** Runs a volume operation on another node. */
  volumes: "/wherry/v1/agent/volumes",
  /** Lists and watches all pods, reduced to what NetworkPolicies need. */
  pods: "/wherry/v1/agent/pods",
  /** Returns those of the agent's images that workloads name, which garbage collection keeps. */
  images: "/wherry/v1/agent/images",
} as const;

/** The value of the Upgrade header. */
export const tunnelProtocol = "wherry-tunnel/1";
/** The `Status.reason` with which a server rejects an agent that was removed from the cluster. */
export const removedReason = "AgentRemoved";
/**
 * The `Status.reason` with which a server rejects a tunnel if another host is already connected with the same agent
 * key.
 */
export const clonedReason = "AgentCloned";
/**
 * The header that identifies the agent's host in a tunnel request. The value changes after a reboot or an address
 * change.
 */
export const hostIdHeader = "wherry-host";

/** The request and the response of `agentPaths.images`. */
export const AgentImages = z.object({ images: z.array(z.string()) });

export const AgentSyncRequest = z.object({
  /** Whether the agent serves Ingresses. If false, the agent loses the right to read Ingress Secrets. */
  ingress: z.boolean(),
});

export const AgentJoinRequest = AgentSyncRequest.extend({
  nodeName: dnsNameSchema,
  publicKeyPem: z.string().max(1024),
  /** Sent with the first join, because the agent does not know the cluster's ranges yet. */
  routes: z.array(z.object({ cidr: z.cidrv4(), hasGateway: z.boolean() })).optional(),
});
export type AgentJoinRequest = z.infer<typeof AgentJoinRequest>;

/** The cluster settings that an agent receives from the servers. None of them is secret. */
export const AgentSettings = z.object({
  clusterUid: z.string(),
  clusterCidr: z.string(),
  serviceCidr: z.string(),
  nodePortRange: z.object({ from: z.number(), to: z.number() }),
  clusterDomain: z.string(),
  clusterDns: z.string(),
  podCidr: z.string(),
  /** Whether the agent may read the Secrets of Ingresses and Gateways. */
  ingress: z.boolean(),
  /** The URLs of all servers, sorted. */
  servers: z.array(z.url()),
  /** The same servers by name, in case their addresses change while the agent cannot learn of it. */
  serversByName: z.array(z.url()).optional(),
  /**
   * The URL through which the agent joined, if that URL is not in `servers`. The agent adds this field itself; the
   * servers do not send it.
   */
  entryPoint: z.url().optional(),
});
export type AgentSettings = z.infer<typeof AgentSettings>;

/** The `nodeName` with which an agent calls the server that it is connected to. No node can have this name. */
export const connectedServer = "(server)";

export const AgentOperationCall = z.object({
  nodeName: z.string(),
  operation: z.string(),
  body: z.unknown().optional(),
});

export const AgentCertificate = z.object({ certificatePem: z.string() });

export const AgentJoinResponse = AgentCertificate.extend({ caPem: z.string(), settings: AgentSettings });
export type AgentJoinResponse = z.infer<typeof AgentJoinResponse>;
