/** Keeps a node on the private network through which its cluster was joined. See installation/DESIGN.md. */
import { readInstallationRecord, updateInstallationRecord } from "../../cluster/installation/record.ts";
import { containsNode } from "../../cluster/installation/service_setup.ts";
import { abortAfter, sleep, sleepUntilNextTick } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { isPrivateIpv4 } from "../../lib/ipv4.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";
import { fetchCa, JoinError, requestJoinSettings } from "../members/join.ts";

export interface AddressEnv extends Env {
  readonly hostAddresses: () => readonly string[];
  readonly resolveIpv4: (host: string) => Promise<string | undefined>;
  readonly sourceAddressTo: (address: string) => Promise<string | undefined>;
}

/** At boot, a second interface may get its address later than the first. */
const addressWaitMs = 30_000;
const addressPollMs = 5000;
const reachTimeoutMs = 8000;

/** Makes `address` the node IP. A public address, or the first server's own, stays the one for visitors. */
export function atPrivateAddress(config: Config, address: string): Config {
  const { externalIps = [] } = config.node;
  const isForVisitors = config.server === undefined || !isPrivateIpv4(config.nodeIp);
  const keepsAddress = isForVisitors && address !== config.nodeIp && externalIps.every((one) => one.includes(":"));
  const node = keepsAddress ? { ...config.node, externalIps: [config.nodeIp, ...externalIps] } : config.node;
  return { ...config, nodeIp: address, node };
}

export async function savePrivateAddress({ disk }: Env, dataDir: string, privateAddress: string): Promise<void> {
  await updateInstallationRecord(disk, dataDir, (record) => ({ ...record, privateAddress }));
}

/** Applies the node's private address, if it has one. A node that is about to join asks its server first. */
export async function withPrivateAddress(config: Config, env: AddressEnv): Promise<Config> {
  const { disk, clock, log, hostAddresses } = env;
  if (config.isNodeIpGiven) return config;
  if (config.server !== undefined && !(await containsNode(disk, config.dataDir))) {
    const chosen = await addressTowardsServer({ ...config, server: config.server }, env);
    await updateInstallationRecord(disk, config.dataDir, (record) => ({ ...record, privateAddress: chosen }));
  }
  const address = (await readInstallationRecord(disk, config.dataDir))?.privateAddress;
  if (address === undefined) return config;
  for (const endMs = clock.monotonicMs() + addressWaitMs; clock.monotonicMs() < endMs; await sleep(clock, 500))
    if (hostAddresses().includes(address)) return atPrivateAddress(config, address);
  log.warn("this host has lost the private address that the other nodes use; restore it, or set --node-ip", {
    address,
    using: config.nodeIp,
  });
  return config;
}

/** Resolves with the node's private address once the host has it again. Never resolves for a node without one. */
export async function waitForPrivateAddress(
  config: Config,
  env: Pick<AddressEnv, "disk" | "clock" | "hostAddresses">,
): Promise<string> {
  const address = (await readInstallationRecord(env.disk, config.dataDir))?.privateAddress;
  if (config.isNodeIpGiven || address === undefined || address === config.nodeIp) return new Promise(() => {});
  while (!env.hostAddresses().includes(address)) await sleepUntilNextTick(env.clock, addressPollMs);
  return address;
}

/** The private address from which this host reaches the server's node IP. Undefined if that is its default address. */
async function addressTowardsServer(config: Config & { readonly server: string }, env: AddressEnv) {
  const { server, token, agent } = config;
  const { hostAddresses, resolveIpv4 } = env;
  const resolved = await resolveIpv4(new URL(server).hostname);
  const address = resolved !== undefined && isPrivateIpv4(resolved) ? resolved : undefined;
  if (address === undefined && !hostAddresses().some((one) => one !== config.nodeIp && isPrivateIpv4(one)))
    return undefined;
  const request = { server, token, role: agent ? "agent" : "server", address } as const;
  // The join itself reports a rejection.
  const askForNodeIp = (needsMove: boolean) =>
    requestJoinSettings({ ...request, needsMove }, env, new AbortController().signal).then(
      (response) => response?.nodeIp,
      (error: unknown) => (error instanceof JoinError ? undefined : Promise.reject(error)),
    );
  let nodeIp = await askForNodeIp(false);
  if (nodeIp === undefined) return undefined;
  if (address !== undefined && nodeIp !== address && !(await isReachableAt(nodeIp, server, env))) {
    nodeIp = (await askForNodeIp(true)) ?? nodeIp;
    if (nodeIp !== address)
      throw new ConfigError(
        `cannot join ${server}: this host cannot reach the server's node IP ${nodeIp}, which nodes use between them. ` +
          `Add a route to ${nodeIp}, or give each node its address in the network of ${address} with --node-ip`,
      );
  }
  return privateSourceTo(nodeIp, config, env);
}

/** Whether the cluster of `server` also answers at `nodeIp`. Another LAN may have a host with the same address. */
async function isReachableAt(nodeIp: string, server: string, env: AddressEnv): Promise<boolean> {
  const direct = new URL(server);
  direct.hostname = nodeIp;
  const { signal, cancel } = abortAfter(env.clock, reachTimeoutMs);
  try {
    const [expected, actual] = await Promise.all([fetchCa(server, env, signal), fetchCa(direct.origin, env, signal)]);
    return actual === expected;
  } catch {
    return false;
  } finally {
    cancel();
  }
}

/** The private address from which this host reaches `address`. Undefined if that is its default address. */
export async function privateSourceTo(
  address: string,
  config: Config,
  { hostAddresses, sourceAddressTo }: Pick<AddressEnv, "hostAddresses" | "sourceAddressTo">,
): Promise<string | undefined> {
  const source = (await sourceAddressTo(address)) ?? config.nodeIp;
  return source !== config.nodeIp && isPrivateIpv4(source) && hostAddresses().includes(source) ? source : undefined;
}
