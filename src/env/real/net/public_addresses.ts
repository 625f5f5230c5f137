import type { CaaRecord } from "node:dns";
import { Resolver } from "node:dns/promises";
import { nameserversBehindStub } from "./dns_servers.ts";

interface AddressResolver {
  resolve4(host: string): Promise<string[]>;
  resolve6(host: string): Promise<string[]>;
  getServers(): string[];
}

const missingRecordCodes: ReadonlySet<string> = new Set(["ENOTFOUND", "ENODATA", "NXDOMAIN"]);

function resolverFor(host: string): Resolver {
  const resolver = new Resolver({ timeout: 3000, tries: 2 });
  const servers = nameserversBehindStub(host);
  if (servers.length > 0) resolver.setServers(servers);
  return resolver;
}

/**
 * Looks up the A and AAAA records of `host`. /etc/hosts is not consulted, because the result must match what clients on
 * other hosts resolve. Throws if no address is found and a lookup failed for a reason other than a missing record.
 */
export async function publicAddressesOf(
  host: string,
  resolver: AddressResolver = resolverFor(host),
): Promise<readonly string[]> {
  const results = await Promise.allSettled([resolver.resolve4(host), resolver.resolve6(host)]);
  const addresses = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  const failure = results
    .flatMap((result) => (result.status === "rejected" ? [String(result.reason?.code ?? "unknown error")] : []))
    .find((code) => !missingRecordCodes.has(code));
  if (addresses.length > 0 || failure === undefined) return addresses;
  throw new Error(
    `the DNS lookup of ${host} failed (${failure}, servers ${resolver.getServers().join(", ")}): check this server's /etc/resolv.conf and its internet connection`,
  );
}

/** Looks up the CAA records of exactly `name`. Throws if the lookup fails, because a record may then be missed. */
export async function caaRecordsOf(name: string, resolver = resolverFor(name)): Promise<readonly CaaRecord[]> {
  return resolver.resolveCaa(name).catch(({ code = "unknown error" }: NodeJS.ErrnoException) => {
    if (missingRecordCodes.has(code)) return [];
    throw new Error(`the DNS lookup of the CAA records of ${name} failed (${code})`);
  });
}
