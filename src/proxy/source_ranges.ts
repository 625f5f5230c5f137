import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { formatIp, parseCidr } from "../lib/ip.ts";

/** The IPv4 and IPv6 CIDRs of a load balancer's clients. Undefined if it admits everyone. */
export function sourceRangesOf({ metadata, spec }: Observed<Service>): string[] | undefined {
  const annotated = metadata.annotations?.["service.beta.kubernetes.io/load-balancer-source-ranges"]?.trim();
  const ranges = spec.loadBalancerSourceRanges?.length ? spec.loadBalancerSourceRanges : annotated?.match(/[^,]+/g);
  return ranges?.flatMap((range) => {
    const network = parseCidr(range.trim());
    return network === undefined ? [] : `${formatIp(network)}/${network.length}`;
  });
}
