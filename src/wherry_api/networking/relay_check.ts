/** The checks of the relay and of its domains (`src/relay/DESIGN.md`). */
import * as z from "zod/mini";
import { RelayCheck, RelayLinkStatus } from "./relay.ts";

/** The full answer of `relayCheckPath`. With `?recent`, it may be up to a minute old. */
export const RelayReport = z.extend(RelayCheck, {
  address: z.string(),
  /** False on a restored cluster that does not dial. Nothing is visited then. */
  isActive: z.boolean(),
  /** Whether any domain or port is published. */
  isInUse: z.boolean(),
  /** `isClosed` marks a port that accepts no connections. */
  ports: z.array(z.object({ port: z.int(), problem: z.optional(z.string()), isClosed: z.optional(z.boolean()) })),
  /** `isSilent` marks a server that did not answer, so that nothing is known about its link. */
  servers: z.array(z.object({ name: z.string(), link: RelayLinkStatus, isSilent: z.optional(z.boolean()) })),
});
export type RelayReport = z.infer<typeof RelayReport>;

/** POST with `?domain` answers a `CaaCheck`. It registers the cluster's ACME account, unless that exists. */
export const relayCaaPath = "/wherry/v1/relay/caa";

export const CaaCheck = z.object({
  /** True if the domain's CAA records allow certificates only for the cluster's ACME account. */
  isRestricted: z.boolean(),
  /** Why it is not restricted, as a clause. */
  problem: z.optional(z.string()),
  /** The record to add, as in a zone file. Absent if the account is not known. */
  record: z.optional(z.string()),
});
export type CaaCheck = z.infer<typeof CaaCheck>;

/** GET with `?namespace`, and optionally `app`, answers `RelayedNames` to everyone who may list its Ingresses. */
export const relayedNamesPath = "/wherry/v1/relay/names";

/** The console's mark and DNS advice for each published domain or port. */
export const RelayWording = z.record(z.string(), z.object({ mark: z.string(), advice: z.optional(z.string()) }));
export type RelayWording = z.infer<typeof RelayWording>;

export const RelayedNames = z.object({
  /** The published domains of the namespace or the app. */
  domains: z.array(z.string()),
  ports: z.array(z.int()),
  /** The relay's addresses. Empty without such a domain or port. */
  ips: z.array(z.string()),
  wording: z.optional(RelayWording),
});
export type RelayedNames = z.infer<typeof RelayedNames>;

/** Most visitors and homes have IPv4. */
export const mainRelayIp = (ips: readonly string[]): string | undefined =>
  ips.find((ip) => !ip.includes(":")) ?? ips[0];
