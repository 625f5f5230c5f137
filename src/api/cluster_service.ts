import { z } from "zod";
import { HexId, MemberJson } from "../store/membership/members_file.ts";
import { joinRoles } from "../wherry_api/cluster/bootstrap_token.ts";

/** The cluster operations that the API serves under /wherry/v1. Implemented in server/members/membership.ts. */
export interface ClusterService {
  /**
   * The cluster CA's certificate in PEM. It is public. A joining host trusts the certificate only if its hash equals
   * the hash in the join token.
   */
  readonly caPem: string;
  /**
   * Adds a member to the cluster if the join token is valid. `readJoiningMember` reads the request body, and is called
   * only after the token is verified. A host that rejoins starts without data and gets a new member ID. A witness (a
   * member that only votes in Raft) receives no secrets.
   */
  admit(token: string, readJoiningMember: () => Promise<JoiningMember>): Promise<ServerJoinResponse | BaseJoinResponse>;
  /** Checks a join token without adding a member, and says how the host must start. Absent with an external etcd. */
  prepareJoin?(token: string, readRequest: () => Promise<PrepareJoinRequest>): Promise<JoinSettings>;
  /** Creates a join token. */
  createToken(tokenRequest: JoinTokenRequest): Promise<GrantedToken>;
  members(): Promise<ClusterMembers>;
  /** Lists the agents (worker nodes). Absent if this server does not support agents. */
  agents?(): readonly AgentStatus[];
  /**
   * Removes a member by name or hexadecimal ID. Throws NotFound for an unknown member, and Conflict if the cluster
   * could not keep running without the member.
   */
  remove(member: string): Promise<void>;
  /** Rotates the key for encryption at rest. Resolves to the number of rewritten values. */
  rotateEncryptionKey(): Promise<number>;
  /**
   * Streams a backup of the cluster, including its secrets, in the format of backup/archive.ts. Set `hasVolumeData` if
   * you will store volume data next to the archive. The flag is recorded in the archive.
   */
  backup(hasVolumeData?: boolean): AsyncIterable<Uint8Array>;
}

export interface AgentStatus {
  readonly name: string;
  /** The names of the servers that the agent is connected to. */
  readonly servers: readonly string[];
  /** Whether the agent may read the TLS Secrets of Ingresses and Gateways. */
  readonly ingress: boolean;
  /** When the agent joined, in RFC 3339. */
  readonly joinedAt: string;
  /**
   * Set if another host, such as a cloned VM, tried to connect with this agent's key and was rejected. It describes the
   * latest attempt. `refusedAt` is in RFC 3339 format.
   */
  readonly clone?: { readonly address: string; readonly refusedAt: string };
  /** Set while this server refuses the agent, because this version of it is too old. */
  readonly refusedVersion?: string | undefined;
}

/** Base64-encoded 32-byte keys. The first key encrypts, and all keys can decrypt. */
export const EncryptionKeys = z
  .array(z.string().regex(/^[A-Za-z0-9+/]{43}=$/))
  .min(1)
  .max(10);

/** Settings that must be the same on all servers. */
export const ClusterSettings = z.object({
  clusterCidr: z.string(),
  serviceCidr: z.string(),
  serviceNodePortRange: z.string(),
  clusterDomain: z.string(),
  /** Absent if 0.1.0, which had no built-in DNS, stored the settings. */
  clusterDns: z.string().optional(),
  apiAddress: z.string().optional(),
});
export type ClusterSettings = z.infer<typeof ClusterSettings>;

/** A host's request to join the cluster. */
export const JoiningMember = z
  .strictObject({
    nodeName: z.string().min(1).max(63),
    /** The base64-encoded SHA-256 of the peer key's SubjectPublicKeyInfo. */
    publicKey: z.string().regex(/^[A-Za-z0-9+/]{43}=$/, "must be a SHA-256 in base64"),
    peerAddresses: z.array(z.string().max(255)).min(1).max(8),
    /** The URLs of the member's API server. Empty for a witness. */
    clientUrls: z.array(z.url()).max(8),
    role: z.enum(["server", "witness"]).default("server"),
    /** Absent for a witness. */
    settings: ClusterSettings.optional(),
    /** The member's Wherry version, such as "1.2.3". */
    version: z.string().max(64),
  })
  .refine(({ role, clientUrls }) => role === "witness" || clientUrls.length > 0, "a server must specify clientUrls")
  .refine(({ role, clientUrls }) => role !== "witness" || clientUrls.length === 0, "a witness has no clientUrls")
  .refine(({ clientUrls: [api] }) => api?.startsWith("https://") !== false, "the first of clientUrls must use https")
  .refine(({ role, settings }) => role === "witness" || settings !== undefined, "a server must specify settings");
export type JoiningMember = z.infer<typeof JoiningMember>;

export const PrepareJoinRequest = z.object({
  role: z.enum(joinRoles),
  /** The private address at which the host has reached the server. A cluster of one node moves to that network. */
  address: z.ipv4().optional(),
  /** Set by a host that cannot reach the server's node IP. The server then also leaves a private node IP. */
  needsMove: z.boolean().optional(),
  /**
   * Set by a host with a public node IP and `--pod-network auto`. The server then checks the nodes for WireGuard, and
   * does not move to `address`.
   */
  checksWireguard: z.boolean().optional(),
});
export type PrepareJoinRequest = z.infer<typeof PrepareJoinRequest>;

/** The responding server's node IP, and the flags that the new node should share with it. */
export const JoinSettings = z.object({
  nodeIp: z.string(),
  settings: z.record(z.string(), z.string()),
  /** The Ready nodes with which the host would use WireGuard, and what they lack for it. Absent unless requested. */
  wireguard: z.object({ peers: z.array(z.string()), problems: z.array(z.string()) }).optional(),
});
export type JoinSettings = z.infer<typeof JoinSettings>;

export const JoinTokenRequest = z.strictObject({
  /** Default: one day. Maximum: one year. */
  ttlSeconds: z.int().min(60).max(31_536_000).default(86_400),
  description: z.string().max(256).default(""),
  /** The role that a host may join with. If absent, the token is valid for every role. */
  role: z.enum(joinRoles).optional(),
});
export type JoinTokenRequest = z.infer<typeof JoinTokenRequest>;

export const GrantedToken = z.object({ token: z.string(), expiresAt: z.string() });
export type GrantedToken = z.infer<typeof GrantedToken>;

/**
 * The part of a join response that every new member gets: its ID and the cluster's current members. A witness gets
 * nothing more.
 */
export const BaseJoinResponse = z.object({ clusterId: HexId, memberId: HexId, members: z.array(MemberJson) });
export type BaseJoinResponse = z.infer<typeof BaseJoinResponse>;

/** The secrets and settings that all servers of a cluster share. */
export const SharedCredentials = z.object({
  /** The cluster CA, which issues the servers' certificates. */
  authority: z.object({ certificatePem: z.string(), privateKeyPem: z.string() }),
  adminToken: z.string(),
  /** The keys for encryption at rest. If absent, the key is derived from the CA. */
  encryptionKeys: EncryptionKeys.optional(),
  settings: ClusterSettings,
});
export type SharedCredentials = z.infer<typeof SharedCredentials>;

/** Everything that a server needs to join the cluster. It contains secrets. */
export const ServerJoinResponse = BaseJoinResponse.extend(SharedCredentials.shape);
export type ServerJoinResponse = z.infer<typeof ServerJoinResponse>;

export const ClusterMembers = z.object({
  clusterId: HexId,
  members: z.array(
    MemberJson.extend({
      isLeader: z.boolean(),
      /** Whether the responding server is connected to this member. Always true for the responding server itself. */
      connected: z.boolean(),
      address: z.string().optional(),
      roundTripMs: z.number().optional(),
      /** When the connection was lost (RFC 3339). Set only for a disconnected member. */
      missingSince: z.string().optional(),
      /**
       * True if this member has been unreachable ever since the responding server started. `missingSince` is then that
       * server's start time.
       */
      missingSinceStart: z.boolean().optional(),
      /** The directory that needs free space. Set only if the member's disk is full. */
      fullDisk: z.string().optional(),
      /**
       * Set if another host, such as a cloned VM, tried to connect with this member's key and was rejected. It
       * describes the latest attempt that the responding server saw.
       */
      clone: z.object({ address: z.string(), refusedAt: z.string() }).optional(),
      /** Set while the responding server refuses the member, because this version of it is too old. */
      refusedVersion: z.string().optional(),
    }),
  ),
  /** How many more voting members can fail before quorum is lost, as seen by the responding server. */
  tolerates: z.number(),
  hasQuorum: z.boolean(),
});
export type ClusterMembers = z.infer<typeof ClusterMembers>;

/** A response header of /cacerts. A server of 0.6.0 calls the RPC route only of servers that send it. */
export const rpcVersionHeader = "wherry-rpc-version";
