/** Words the console's marks and DNS advice for published entries, which keeps them out of its bundle. */
import { addressInHost } from "../../../wherry_api/networking/apps_domain.ts";
import type { Published } from "../../../wherry_api/networking/relay.ts";
import { mainRelayIp, type RelayWording } from "../../../wherry_api/networking/relay_check.ts";
import { describeOutdated, outdatedDomains } from "../../../wherry_api/networking/relay_names.ts";

export function relayWording(published: Pick<Published, "domains" | "ports">, ips: readonly string[]): RelayWording {
  const wording: RelayWording = {};
  const records = ips.map((ip) => `${ip} with an ${ip.includes(":") ? "AAAA" : "A"} record`).join(", and to ");
  const advice = `Point each public domain to the relay at your DNS provider: to ${records}.`;
  for (const { domain } of published.domains)
    wording[domain] = { mark: "Public through the relay", ...(addressInHost(domain) === undefined && { advice }) };
  for (const one of outdatedDomains(published, ips))
    wording[one.domain] = { mark: "Leads to a former relay", advice: describeOutdated(one) };
  const ip = mainRelayIp(ips) ?? "";
  for (const { port } of published.ports)
    wording[port] = { mark: `Public through the relay at ${ip.includes(":") ? `[${ip}]` : ip}:${port}` };
  return wording;
}
