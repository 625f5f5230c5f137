import { lookup } from "node:dns/promises";
import { reachesOnlyIpv6 } from "./ipv6_addresses.ts";

/**
 * Returns a host's addresses, or none if the lookup fails or takes more than ten seconds. IPv4 addresses are first,
 * unless this host cannot reach them, because some callers use only the first address.
 */
export async function resolveHost(host: string): Promise<string[]> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const timedOut = new Promise<[]>((resolve) => {
    timer = setTimeout(() => resolve([]), 10_000);
  });
  const found = await Promise.race([lookup(host, { all: true }).catch(() => []), timedOut]);
  clearTimeout(timer);
  const order = reachesOnlyIpv6() ? -1 : 1;
  return found.toSorted((a, b) => order * (a.family - b.family)).map(({ address }) => address);
}
