/** Tells the owner how visitors on the LAN can reach a relayed domain without the relay. */
import { readList } from "../../client/rest/object.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import type { Cli } from "../cli.ts";
import { showNotices } from "../output/events.ts";

const isLanIpv4 = (address: string) => !address.includes(":") && address !== hostLocalNodeIp;

/** Prints nothing if no server has an IPv4 address. The domains are already published, so it never fails. */
export async function noteLocalDns(cli: Cli, namespace: string, domains: readonly string[]): Promise<void> {
  if (domains.length === 0) return;
  const ingresses = await readList((await cli.session()).api, ingressKind, namespace).catch(() => []);
  const records = domains.flatMap((domain) => {
    const own = ingresses.filter(({ spec }) => spec.rules?.some(({ host }) => host === domain));
    const addresses = own.flatMap(({ status }) => status.loadBalancer?.ingress?.flatMap(({ ip }) => ip ?? []) ?? []);
    return [...new Set(addresses.filter(isLanIpv4))].map((address) => `  ${domain} A ${address}`);
  });
  if (records.length === 0) return;
  await showNotices(
    cli,
    noteOf`LocalDns: with this entry in your router's or local DNS, visitors on the LAN go direct, also while the internet is down:\n${records.join("\n")}`,
  );
}
