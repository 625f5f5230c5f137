/**
 * Each address from `--load-balancer-pool` has a Lease in kube-system. The Lease names the node that announces the
 * address (the holder), and the standby node that takes over if the holder stops responding. The leader writes the
 * Lease (control/services/address_leases.ts), and nodes watch it (node/load_balancer/announcer.ts).
 */

import type { Lease } from "../../kinds/coordination/lease.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ipFamily } from "../../lib/ip.ts";

export const addressLeaseNamespace = "kube-system";
/** The label that marks an address Lease. Its value is the IP address. */
export const addressLabel = "wherry.io/load-balancer-address";
const standbyAnnotation = "wherry.io/standby";

export interface AddressLease {
  readonly address: string;
  /** The name of the node that announces the address. */
  readonly holder: string;
  /** The name of the standby node. Undefined if no other node is eligible. */
  readonly standby?: string | undefined;
}

/** Returns undefined if the Lease is not an address Lease, or has no holder. */
export function addressLeaseOf({ metadata, spec }: Observed<Lease>): AddressLease | undefined {
  const address = metadata.labels?.[addressLabel] ?? "";
  const { holderIdentity: holder } = spec;
  if (ipFamily(address) !== "IPv4" || !holder) return undefined;
  return { address, holder, standby: metadata.annotations?.[standbyAnnotation] || undefined };
}

/** Writes the address, the holder and the standby into `lease`. */
export function setAddressLease(lease: Lease, { address, holder, standby }: AddressLease): void {
  lease.metadata = {
    ...lease.metadata,
    namespace: addressLeaseNamespace,
    name: `load-balancer-${address}`,
    labels: { ...lease.metadata?.labels, [addressLabel]: address },
    annotations: { ...lease.metadata?.annotations, [standbyAnnotation]: standby ?? "" },
  };
  lease.spec = { ...lease.spec, holderIdentity: holder };
}
