import { lookup } from "node:dns/promises";

/**
 * Returns a host's addresses, or none if the lookup fails or takes more than ten seconds. IPv4 addresses are first,
 * because some callers use only the first address.
 */
export async function resolveHost(host: string): Promise<string[]> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const timedOut = new Promise<[]>((resolve) => {
    timer = setTimeout(() => resolve([]), 10_000);
  });
  const found = await Promise.race([lookup(host, { all: true }).catch(() => []), timedOut]);
  clearTimeout(timer);
  return found.toSorted((a, b) => a.family - b.family).map(({ address }) => address);
}
