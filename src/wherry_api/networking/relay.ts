/** The relay's record, the list of what passes through it, and their routes (`src/relay/DESIGN.md`). */
import * as z from "zod/mini";

export { relayProtocol } from "./relay_protocol.ts";

/** Only the servers write it. `readRelay` in `relay_config.ts` reads it. */
export const relayConfigMap = { namespace: "kube-system", name: "wherry-relay" } as const;

/** What `wherry relay identity` prints on the relay's host. It has no secret. */
export const RelayIdentity = z.object({
  /** The base64 of the key's SubjectPublicKeyInfo. */
  publicKey: z.string(),
  /** The link's protocol versions that this executable speaks. */
  protocols: z.array(z.int()),
  version: z.string(),
  /** The public key of the cluster that the relay serves. Absent before the enrolment. */
  clusterKey: z.optional(z.string()),
});
export type RelayIdentity = z.infer<typeof RelayIdentity>;

export const RelayRecord = z.object({
  /** The host name or IP address that the servers dial. */
  address: z.string(),
  /** The IP addresses that a relayed domain must resolve to. */
  ips: z.array(z.string()),
  publicKey: z.string(),
  protocols: z.array(z.int()),
  version: z.string(),
  /** Identifies the cluster that may dial. A restored cluster gets a new claim when it replaces the original. */
  claim: z.string(),
});
export type RelayRecord = z.infer<typeof RelayRecord>;

/** The app that a name or a port was published for, and with which it leaves the list. */
export const Owner = z.object({
  namespace: z.string(),
  /** The value of the app's project label. */
  app: z.string(),
});
export type Owner = z.infer<typeof Owner>;

export const Published = z.object({
  /** An entry without an owner is the console's domain. Apps that share a domain each have an entry. */
  domains: z.array(z.object({ domain: z.string(), owner: z.optional(Owner) })),
  ports: z.array(z.object({ port: z.int(), owner: Owner })),
  isApiPublished: z.boolean(),
});
export type Published = z.infer<typeof Published>;

/** GET answers a `RelayInfo`. PUT enrols a `RelayEnrolment` and answers a `RelayInfo`. DELETE removes the relay. */
export const relayPath = "/wherry/v1/relay";

/** POST creates the cluster's key for its relay unless it exists, and answers `{ clusterKey }`. */
export const relayKeyPath = "/wherry/v1/relay/key";

export const RelayEnrolment = z.object({
  address: z.string(),
  ips: z.array(z.string()),
  identity: RelayIdentity,
  /** Must be true if the cluster has a relay with another key. The list of what is published stays. */
  replaces: z.boolean(),
});
export type RelayEnrolment = z.infer<typeof RelayEnrolment>;

/** GET answers a `RelayCheck`, for which the servers visit the relay now. It fails with 404 without a relay. */
export const relayCheckPath = "/wherry/v1/relay/check";

export const RelayLinkStatus = z.object({
  isConnected: z.boolean(),
  /** Why the server is not connected, as a message for the owner. */
  problem: z.optional(z.string()),
  /** Published ports that the relay cannot open, with the reason. */
  closedPorts: z.array(z.object({ port: z.int(), problem: z.string() })),
});
export type RelayLinkStatus = z.infer<typeof RelayLinkStatus>;

export const RelayCheck = z.object({
  servers: z.array(z.object({ name: z.string(), link: RelayLinkStatus })),
  /** Ports 80 and 443 of the relay, as seen from home. An entry without a problem has answered. */
  ports: z.array(z.object({ port: z.int(), problem: z.optional(z.string()) })),
  /** Each relayed domain, visited at the relay's address. */
  domains: z.array(z.object({ domain: z.string(), problem: z.optional(z.string()) })),
  /** The published domains that their apps do not hold now. They get no visit. */
  unheldDomains: z.optional(z.array(z.string())),
  /** The published names that contain a former relay's address, with what to do. They get no visit. */
  outdatedDomains: z.optional(z.array(z.object({ domain: z.string(), step: z.string() }))),
  /** The published ports that their apps do not have open now. */
  unheldPorts: z.optional(z.array(z.int())),
});
export type RelayCheck = z.infer<typeof RelayCheck>;

export const RelayInfo = z.object({
  relay: z.optional(RelayRecord),
  /** False on a restored cluster that has not replaced the original. Its servers do not dial. */
  isActive: z.boolean(),
  published: Published,
});
export type RelayInfo = z.infer<typeof RelayInfo>;
