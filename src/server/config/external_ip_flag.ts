/** The flag `--node-external-ip`. */
import { z } from "zod";
import { formatIp, ipFamily, parseIp } from "../../lib/ip.ts";
import { cidrsOverlap } from "../../lib/ipv4.ts";
import type { NetworkSettings } from "./network_flags.ts";
import { isValidEndpointAddress } from "./reachable_address.ts";
import { ConfigError, type Setting, stringList } from "./settings.ts";

export const externalIpSetting: Setting = {
  name: "node-external-ip",
  value: "IP",
  help: "Public address that NAT forwards to this node, for Ingresses, load balancers, certificate checks and the API server's certificate; one IPv4 address, one IPv6 address, or both",
  defaultDescription: "none",
};

/** An IPv6 address must be global or unique local. */
const isReachable = (address: string) =>
  ipFamily(address) === "IPv4" ? isValidEndpointAddress(address) : /^([23][\da-f]|f[cd])[\da-f]{2}:/.test(address);

export const externalIpSchema = z
  .preprocess((value) => (typeof value === "string" && value !== "" ? value.split(",") : value), stringList)
  .transform((texts, context) => {
    const reject = (message: string) => {
      context.addIssue(message);
      return z.NEVER;
    };
    const addresses = texts.flatMap((text) => {
      const ip = z.union([z.ipv4(), z.ipv6()]).safeParse(text.trim()).success ? parseIp(text.trim()) : undefined;
      return ip === undefined ? [] : [formatIp(ip)];
    });
    if (addresses.length < texts.length)
      return reject("must be an IP address without a port or prefix, such as 203.0.113.7 or 2001:db8::7");
    if (!addresses.every(isReachable))
      return reject("must be reachable from other hosts, so it cannot be loopback, link-local, multicast or zero");
    if (new Set(addresses.map(ipFamily)).size < addresses.length)
      return reject("can have only one IPv4 address and one IPv6 address; add others with --tls-san");
    return addresses.sort((a, b) => Number(a.includes(":")) - Number(b.includes(":")));
  })
  .default([]);

/** Throws ConfigError if the cluster uses the address for something else. */
export function checkExternalIps(
  addresses: readonly string[],
  { clusterCidr, serviceCidr, loadBalancerPool }: NetworkSettings,
  source: string,
): void {
  for (const address of addresses.filter((one) => ipFamily(one) === "IPv4")) {
    const range = loadBalancerPool?.overlaps(`${address}/32`)
      ? "--load-balancer-pool"
      : [clusterCidr, serviceCidr].find((cidr) => cidrsOverlap(cidr, `${address}/32`));
    if (range !== undefined)
      throw new ConfigError(`${source} ${address} is in ${range}: use the address at which visitors reach this host`);
  }
}
