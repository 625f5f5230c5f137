/** The step before a join: the server checks the token, and tells the host how to start. See installation/DESIGN.md. */

import type { ClusterService } from "../../api/cluster_service.ts";
import type { Client } from "../../client/client.ts";
import { readInstallationRecord } from "../../cluster/installation/record.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Env } from "../../env/env.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isPrivateIpv4 } from "../../lib/ipv4.ts";
import type { Config } from "../config/config.ts";
import { readRestoredSettings } from "../config/restore_flags.ts";
import { checkJoinToken } from "./join_tokens.ts";
import type { Servers } from "./membership.ts";
import { checkWireguardPeers } from "./wireguard_peers.ts";

export interface PrivateAddressEnv {
  /** The host's IPv4 addresses, sorted. */
  readonly localAddresses?: () => readonly string[];
  /** Restarts this server with another of the host's addresses as its node IP, and keeps that for later starts. */
  readonly moveToPrivateAddress?: (address: string) => void;
}

export interface PrepareJoinOptions extends PrivateAddressEnv, Pick<Env, "clock" | "disk"> {
  readonly client: Client;
  readonly config: Config;
  readonly servers: Pick<Servers, "otherNames">;
  readonly nodeRpc: Pick<NodeRpcClient, "call">;
}

/** The settings that servers should agree on, and that name no file and hold no secret. */
const serverSettings =
  /^(cluster-(cidr|dns|domain)|service-(cidr|node-port-range)|api-address|tls-san|pod-network|load-balancer-pool|dns-forward|ingress-.*|acme-email|default-.*-toleration-seconds)$/;
const sharedSettings = { server: serverSettings, agent: /^pod-network$/, witness: undefined };

export function prepareJoin(options: PrepareJoinOptions): NonNullable<ClusterService["prepareJoin"]> {
  const { config, disk } = options;
  return async (tokenText, readRequest) => {
    const token = await checkJoinToken(options, tokenText);
    const { role, address, needsMove = false, checksWireguard } = await readRequest();
    token.requireRole(role);
    const wouldMove = role !== "witness" && address !== undefined && (await shouldMove(options, address, needsMove));
    if (wouldMove && !checksWireguard) {
      options.moveToPrivateAddress?.(address);
      const message = `the server is moving to its private address ${address}`;
      throw new StatusError(503, "ServiceUnavailable", message, { retryAfterSeconds: 1 });
    }
    const own = {
      ...(await readRestoredSettings(disk, config.dataDir)),
      ...(await readInstallationRecord(disk, config.dataDir))?.settings,
    };
    const settings = Object.fromEntries(Object.entries(own).filter(([name]) => sharedSettings[role]?.test(name)));
    if (!checksWireguard || role === "witness") return { nodeIp: config.nodeIp, settings };
    const wireguard = wouldMove
      ? { peers: [], problems: [] }
      : await checkWireguardPeers(options.client, options.nodeRpc);
    return { nodeIp: config.nodeIp, settings, wireguard };
  };
}

/** Only the first node moves, because other nodes may not reach the private address. */
async function shouldMove(options: PrepareJoinOptions, address: string, needsMove: boolean): Promise<boolean> {
  const { config, client, servers, localAddresses, moveToPrivateAddress } = options;
  const isFree = !config.isNodeIpGiven && config.bindAddress === "0.0.0.0";
  const gains = address !== config.nodeIp && (needsMove || !isPrivateIpv4(config.nodeIp));
  const isFloating = address === config.apiAddress || config.loadBalancerPool?.overlaps(`${address}/32`);
  const isOwn = isPrivateIpv4(address) && localAddresses?.().includes(address) && !isFloating;
  if (!isFree || !gains || !isOwn || moveToPrivateAddress === undefined || servers.otherNames().length > 0)
    return false;
  return (await client.list(nodeKind)).items.every(({ metadata }) => metadata.name === config.nodeName);
}
