import { Resolver } from "node:dns/promises";

const unknown: ReadonlySet<string> = new Set(["ENOTFOUND", "ENODATA", "NXDOMAIN"]);

/** As others find the host: by DNS, not by this machine's own list. None when DNS does not know it; rejects when it does not answer. */
export async function publicAddressesOf(
  host: string,
  resolver = new Resolver({ timeout: 3000, tries: 2 }),
): Promise<readonly string[]> {
  try {
    return await resolver.resolve4(host);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? String(error.code) : "no reason";
    if (unknown.has(code)) return [];
    const servers = resolver.getServers().join(", ");
    throw new Error(
      `this server's DNS (${servers}) does not say where ${host} leads (${code}): look at its /etc/resolv.conf and its way to the internet`,
    );
  }
}
