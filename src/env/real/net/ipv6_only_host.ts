/** Lets a single server run on a host that has only IPv6. Pods and Services need an IPv4 node IP, so it gets one. */
import { uptime } from "node:os";
import { hostLocalNodeIp } from "../../../lib/node_ipv6.ts";
import { run, runOrThrow } from "../host/run_tool.ts";
import { hostIpv6Addresses } from "./ipv6_addresses.ts";

/** At boot, a host with both families often gets its IPv6 address first. */
const dhcpGraceSeconds = 30;

export const ipv6OnlyAddresses = (): string[] => (uptime() < dhcpGraceSeconds ? [] : hostIpv6Addresses());

const address = [`${hostLocalNodeIp}/32`, "dev", "lo", "label", "lo:node"];

export async function addHostLocalNodeIp(): Promise<void> {
  await runOrThrow("ip", ["address", "replace", ...address]);
}

export async function removeHostLocalNodeIp(): Promise<void> {
  await run("ip", ["address", "del", ...address]);
}
