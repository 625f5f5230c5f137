import type { DnsZone } from "../../../wherry_api/networking/dns_zones.ts";

/** How the CA is to validate a host. */
export interface Validation {
  /** Set for the DNS challenge. */
  readonly zone?: DnsZone;
  /** The host's A and AAAA records. Empty for the DNS challenge, which does not depend on them. */
  readonly addresses: readonly string[];
  /** True if the addresses may or may not lead to the cluster. */
  readonly isUnproven?: boolean;
  readonly isRelayed?: boolean;
  /** Sentences to add if the CA refuses the host. */
  readonly advice?: readonly string[];
}

export type HostCheck =
  Validation | { readonly problem: string; readonly lacksDnsRecords?: boolean; readonly waitsForRelay?: boolean };
