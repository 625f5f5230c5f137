import { CidrSet } from "../../../../lib/cidr/cidr_set.ts";

const cidrSetCache = new WeakMap<readonly string[], CidrSet>();

/** Whether an address is in one of the CIDR ranges. The parsed ranges are cached for each `cidrs` array. */
export function isInCidrs(address: string, cidrs: readonly string[]): boolean {
  const set = cidrSetCache.get(cidrs) ?? new CidrSet(cidrs);
  cidrSetCache.set(cidrs, set);
  return set.has(address);
}
