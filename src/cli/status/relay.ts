import type { RelayReport } from "../../wherry_api/networking/relay_check.ts";

/** The Relay line of `wherry status`. */
export function relayLine({
  address,
  isActive,
  servers,
  domains,
  unheldDomains = [],
  outdatedDomains = [],
}: RelayReport): string {
  if (!isActive) return `Relay:\t${address}, not dialled`;
  const linked = servers.filter(({ link }) => link.isConnected).length;
  const passing = domains.filter(({ problem }) => problem === undefined).length;
  const total = domains.length + unheldDomains.length + outdatedDomains.length;
  const visits = total === 0 ? "" : `, domains that pass: ${passing} of ${total}`;
  return `Relay:\t${address}, servers with a link: ${linked} of ${servers.length}${visits}`;
}
