/** A join at a public address, after which pod traffic uses WireGuard. See installation/DESIGN.md. */
import type { JoinSettings, PrepareJoinRequest } from "../../api/cluster_service.ts";
import { readInstallationRecord, updateInstallationRecord } from "../../cluster/installation/record.ts";
import { containsNode } from "../../cluster/installation/service_setup.ts";
import type { Disk } from "../../env/disk.ts";
import { isPrivateIpv4, isRoutableIpv4 } from "../../lib/ipv4.ts";
import type { PublicJoin } from "../../node/network/handshake_gate.ts";
import { wireguardAdvice } from "../../wherry_api/node/wireguard.ts";
import type { Config } from "../config/config.ts";
import { type AddressEnv, privateSourceTo } from "./private_address.ts";

export interface PublicJoinHost extends Pick<AddressEnv, "disk" | "hostAddresses" | "resolveIpv4" | "sourceAddressTo"> {
  /** Sends the request to `--server`. Undefined if the server cannot say. */
  readonly prepareJoin: (request: PrepareJoinRequest) => Promise<JoinSettings | undefined>;
  readonly findWireguardProblem: () => Promise<string | undefined>;
}

const wantsWireguard = ({ podNetwork, nodeIp, disable }: Config): boolean =>
  podNetwork === "auto" && isRoutableIpv4(nodeIp) && !disable.includes("kubelet");

/** Says why this host must not join, because it or a Ready node cannot use WireGuard. Changes nothing. */
export async function findPublicJoinProblem(config: Config, host: PublicJoinHost): Promise<string | undefined> {
  const { server } = config;
  if (server === undefined || !wantsWireguard(config) || (await containsNode(host.disk, config.dataDir)))
    return undefined;
  const resolved = config.isNodeIpGiven ? undefined : await host.resolveIpv4(new URL(server).hostname);
  const response = await host.prepareJoin({
    role: config.agent ? "agent" : "server",
    address: resolved !== undefined && isPrivateIpv4(resolved) ? resolved : undefined,
    checksWireguard: true,
  });
  if (response === undefined) return undefined;
  if (!config.isNodeIpGiven && (await privateSourceTo(response.nodeIp, config, host)) !== undefined) return undefined;
  const { peers, problems } = response.wireguard ?? peersOfEarlierServer(response);
  if (peers.length === 0) return undefined;
  const ownProblem = await host.findWireguardProblem();
  const causes = ownProblem === undefined ? problems : [`this host ${ownProblem}`, ...problems];
  if (causes.length === 0) return undefined;
  return (
    `Cannot join ${server}: pod traffic between this host (${config.nodeIp}) and ${peers.join(", ")} would cross a ` +
    `public network, so it must use WireGuard, but ${causes.join("; ")}. ${wireguardAdvice}`
  );
}

/** A server of 0.6.0 reports no peers, and does not follow this host's choice of WireGuard. */
function peersOfEarlierServer({ nodeIp, settings }: JoinSettings): NonNullable<JoinSettings["wireguard"]> {
  const isPeer = isRoutableIpv4(nodeIp) && (settings["pod-network"] ?? "auto") === "auto";
  return {
    peers: isPeer ? [nodeIp] : [],
    problems: ["the cluster runs an earlier version of Wherry, and must be upgraded first"],
  };
}

/**
 * Records a public join before it happens, and reads that record at every later start. A node that a version before
 * 0.7.0 has joined has none, so its paths stay as they are. `config` must have the final node IP.
 */
export async function openPublicJoin(config: Config, disk: Disk): Promise<PublicJoin | undefined> {
  const { dataDir } = config;
  const joins = config.server !== undefined || config.datastore !== undefined;
  if (!(await containsNode(disk, dataDir))) {
    const publicJoin = joins && wantsWireguard(config) ? "pending" : undefined;
    await updateInstallationRecord(disk, dataDir, (record) => ({ ...record, publicJoin }));
  }
  const state = (await readInstallationRecord(disk, dataDir))?.publicJoin;
  if (state === undefined) return undefined;
  const publicJoin = {
    isPending: state === "pending",
    async markEstablished() {
      publicJoin.isPending = false;
      await updateInstallationRecord(disk, dataDir, (record) => ({ ...record, publicJoin: "established" }));
    },
  };
  return publicJoin;
}
