/** Lets a single server run on a host with only IPv6, or no address. Pods need an IPv4 node IP, so it gets one. */
import { networkInterfaces, uptime } from "node:os";
import { hostLocalNodeIp } from "../../../lib/node_ipv6.ts";
import { run, runOrThrow } from "../host/run_tool.ts";
import { reachesOnlyIpv6 } from "./ipv6_addresses.ts";

/** A start with the host-local address is followed by a restart with the real one, so DHCP gets this time first. */
const dhcpGraceSeconds = 30;

export const hasWaitedForDhcp = (): boolean => uptime() >= dhcpGraceSeconds;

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
