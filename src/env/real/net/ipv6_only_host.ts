/** Lets a single server run on a host that has only IPv6. Pods and Services need an IPv4 node IP, so it gets one. */
import { networkInterfaces, uptime } from "node:os";
import { hostLocalNodeIp } from "../../../lib/node_ipv6.ts";
import { run, runOrThrow } from "../host/run_tool.ts";
import { hostIpv6Addresses, reachesOnlyIpv6 } from "./ipv6_addresses.ts";

/** At boot, a host with both families often gets its IPv6 address first. */
const dhcpGraceSeconds = 30;

export const ipv6OnlyAddresses = (): string[] => (uptime() < dhcpGraceSeconds ? [] : hostIpv6Addresses());

/** A missing IPv4 default route is not enough, because a host with IPv4 can lose it for a while. */
export const isIpv6OnlyHost = (): boolean =>
  reachesOnlyIpv6() &&
  Object.values(networkInterfaces()).some((entries) => entries?.some((one) => one.address === hostLocalNodeIp));

const address = [`${hostLocalNodeIp}/32`, "dev", "lo", "label", "lo:node"];

export async function addHostLocalNodeIp(): Promise<void> {
  await runOrThrow("ip", ["address", "replace", ...address]);
}

export async function removeHostLocalNodeIp(): Promise<void> {
  await run("ip", ["address", "del", ...address]);
}
