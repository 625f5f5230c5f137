import { z } from "zod";
import { joinRoles } from "../kinds/core/bootstrap_token.ts";
import { IdText, MemberText } from "../store/membership/members_file.ts";

/** What the API does with the members of the cluster, by HTTP under /wherry/v1. Composed in server/members/membership.ts. */
export interface ClusterService {
  /** The cluster's authority, PEM: anybody may have it, and trusts it only when its hash is the one of a token. */
  readonly caPem: string;
  /**
   * Makes room for who shows a valid token; only then is `applicant` asked who it is. Who asks again has no data yet, and gets another number.
   * A witness is told no secret.
   */
  admit(token: string, applicant: () => Promise<JoiningMember>): Promise<JoinGrant | MemberGrant>;
  /** A new token that lets servers join. */
  createToken(tokenRequest: JoinTokenRequest): Promise<GrantedToken>;
  members(): Promise<ClusterMembers>;
  /** The worker nodes. Absent where there can be none. */
  agents?(): readonly AgentStatus[];
  /** By name, or by id in hexadecimal. StatusError NotFound, Conflict when the rest could not go on. */
  remove(member: string): Promise<void>;
  /** A new key for what is encrypted in the store; resolves with how many values were written anew. */
  rotateEncryptionKey(): Promise<number>;
  /** The whole cluster with its secrets, as backup/archive.ts has it. */
  backup(hasVolumeData?: boolean): AsyncIterable<Uint8Array>;
  /** Told by the server that rotates. */
  adoptEncryptionKeys(keys: readonly string[]): Promise<void>;
}

export interface AgentStatus {
  readonly name: string;
  /** The names of the servers that it is connected to. */
  readonly servers: readonly string[];
  /** Whether it may read the Secrets of Ingresses and Gateways. */
  readonly ingress: boolean;
  /** RFC 3339. */
  readonly joinedAt: string;
  /** The last host that was rejected because it has this agent's key too. `refusedAt` is RFC 3339. */
  readonly clone?: { readonly address: string; readonly refusedAt: string };
}

/** Each of 32 bytes, base64. The first seals, all open. */
export const EncryptionKeys = z
  .array(z.string().regex(/^[A-Za-z0-9+/]{43}=$/))
  .min(1)
  .max(10);

/** What all servers must agree on. */
export const ClusterSettings = z.object({
  clusterCidr: z.string(),
  serviceCidr: z.string(),
  serviceNodePortRange: z.string(),
  clusterDomain: z.string(),
  /** Absent: a server of a version that had no DNS server. */
  clusterDns: z.string().optional(),
  apiAddress: z.string().optional(),
});
export type ClusterSettings = z.infer<typeof ClusterSettings>;

/** Who wants to join. */
export const JoiningMember = z
  .strictObject({
    nodeName: z.string().min(1).max(63),
    /** SHA-256 of the subject public key info of its peer key, base64. */
    publicKey: z.string().regex(/^[A-Za-z0-9+/]{43}=$/, "must be a SHA-256 in base64"),
    peerAddresses: z.array(z.string().max(255)).min(1).max(8),
    /** Of its API; a witness has none. */
    clientUrls: z.array(z.url()).max(8),
    role: z.enum(["server", "witness"]).default("server"),
    /** A server's; a witness has none. */
    settings: ClusterSettings.optional(),
    /** "0.1.0" */
    version: z.string().max(64),
  })
  .refine(({ role, clientUrls }) => role === "witness" || clientUrls.length > 0, "a server must specify clientUrls")
  .refine(({ role, clientUrls }) => role !== "witness" || clientUrls.length === 0, "a witness has no clientUrls")
  .refine(({ clientUrls: [api] }) => api?.startsWith("https://") !== false, "the first of clientUrls must use https")
  .refine(({ role, settings }) => role === "witness" || settings !== undefined, "a server must specify settings");
export type JoiningMember = z.infer<typeof JoiningMember>;

export const JoinTokenRequest = z.strictObject({
  /** A day if not given; at most a year. */
  ttlSeconds: z.int().min(60).max(31_536_000).default(86_400),
  description: z.string().max(256).default(""),
  /** Absent: the token admits every role. */
  role: z.enum(joinRoles).optional(),
});
export type JoinTokenRequest = z.infer<typeof JoinTokenRequest>;

export const GrantedToken = z.object({ token: z.string(), expiresAt: z.string() });
export type GrantedToken = z.infer<typeof GrantedToken>;

/** Under which number it joins, and who the others are. */
export const MemberGrant = z.object({ clusterId: IdText, memberId: IdText, members: z.array(MemberText) });
export type MemberGrant = z.infer<typeof MemberGrant>;

/** What the servers of a cluster share; secret. */
export const SharedCredentials = z.object({
  /** The pair that the servers' certificates are issued by. */
  authority: z.object({ certificatePem: z.string(), privateKeyPem: z.string() }),
  adminToken: z.string(),
  /** Absent: the one that is derived from the authority. */
  encryptionKeys: EncryptionKeys.optional(),
  settings: ClusterSettings,
});
export type SharedCredentials = z.infer<typeof SharedCredentials>;

/** All that a server needs to be one of the cluster; secret. */
export const JoinGrant = MemberGrant.extend(SharedCredentials.shape);
export type JoinGrant = z.infer<typeof JoinGrant>;

export const ClusterMembers = z.object({
  clusterId: IdText,
  members: z.array(
    MemberText.extend({
      isLeader: z.boolean(),
      /** As the server sees it that was asked; itself too. */
      connected: z.boolean(),
      address: z.string().optional(),
      roundTripMs: z.number().optional(),
      /** Of one that is not connected: RFC 3339. */
      missingSince: z.string().optional(),
      /** The server that was asked has not met it since it started, which was then. */
      missingSinceStart: z.boolean().optional(),
      /** Its disk is full: the directory there that wants room. */
      fullDisk: z.string().optional(),
      /** The last host that the server that was asked has rejected because it has this member's key too. */
      clone: z.object({ address: z.string(), refusedAt: z.string() }).optional(),
    }),
  ),
  /** How many of those that vote may be lost now, from here, before nothing can be written any more. */
  tolerates: z.number(),
  hasQuorum: z.boolean(),
});
export type ClusterMembers = z.infer<typeof ClusterMembers>;

/** A header of the response to /cacerts. It shows other servers that this one serves their calls (rpc/DESIGN.md). */
export const rpcVersionHeader = "wherry-rpc-version";
