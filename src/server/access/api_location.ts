/** Finds the addresses that a link, a job's secret or a login carries. */
import { type ApiLocation, caFingerprintOf } from "../../cluster/access/codes.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Env } from "../../env/env.ts";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import type { ServerAddresses } from "../../wherry_api/cluster/server_addresses.ts";
import { consoleHostHeader } from "../../wherry_api/networking/console_ingress.ts";
import { relayApiPort } from "../../wherry_api/networking/relay_ports.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import { readConsoleHost } from "../console/console_host.ts";
import type { Servers } from "../members/membership.ts";
import { findRelay } from "../relay/record.ts";

export interface AccessContext extends Pick<Env, "clock" | "random" | "log"> {
  readonly api: ApiServer;
  readonly config: Config;
  readonly nodeRpc: NodeRpcClient;
  readonly servers: Pick<Servers, "apiAddresses" | "otherNames" | "otherUrls">;
  /** Aborted when the server stops. */
  readonly stopSignal: AbortSignal;
}

const maxAddresses = 6;
const isLocal = (address: string) => /^(localhost:|127\.|\[::1\])/.test(address) || address.startsWith(hostLocalNodeIp);

const addressOf = (host: string, port: number) => `${host.includes(":") ? `[${host}]` : host}:${port}`;

/** The API's address at the relay, while it is published. */
async function relayAddresses({ admin }: ApiServer): Promise<string[]> {
  const { relay, isActive, published } = await findRelay(admin);
  return relay !== undefined && isActive && published.isApiPublished ? [addressOf(relay.address, relayApiPort)] : [];
}

/** Lists every server by name and by address, so that a login survives a lost server and a new DHCP address. */
export async function listServerAddresses({ api, config, servers }: AccessContext): Promise<ServerAddresses> {
  const { apiAddress, nodeIp, nodeName, tlsSans = [] } = config;
  // A home network often resolves a host's name only with mDNS.
  const names = [nodeName, ...servers.otherNames()].flatMap((name) =>
    name.includes(".") ? name : [name, `${name}.local`],
  );
  const hosts = [apiAddress ?? [], nodeIp, config.node.externalIps ?? [], names, tlsSans].flat();
  const addresses = [
    ...hosts.filter((host) => !host.includes("*")).map((host) => addressOf(host, config.httpsListenPort)),
    ...servers.otherUrls().map((url) => new URL(url).host),
    ...(await relayAddresses(api)),
  ];
  return {
    addresses: [...new Set(addresses.filter((address) => !isLocal(address)))].sort(),
    floatingAddress: apiAddress,
  };
}

/**
 * The client tries every address, so it does no harm to list one that only some networks reach. `consoleHost` is where
 * a browser opens the link.
 */
export async function locateApi(
  { api, config, servers, clock }: AccessContext,
  request: Request,
  given?: string,
): Promise<ApiLocation & { readonly consoleHost: string }> {
  const withPort = (host: string) => addressOf(host, config.httpsListenPort);
  const domain = await readConsoleHost(api.admin, clock.now());
  const { bindAddress, apiAddress, tlsSans = [] } = config;
  const used = new URL(request.url);
  // The console's domain refuses tokens on its own port, but it resolves to a server.
  const found = [
    ...(request.headers.has(consoleHostHeader) ? [] : [`${used.hostname}:${used.port || 443}`]),
    ...[apiAddress ?? [], config.node.externalIps ?? [], config.nodeIp, domain ?? [], servers.apiAddresses(), tlsSans]
      .flat()
      .filter((host) => !host.includes("*"))
      .map(withPort),
  ].filter((address) => !isLocal(address));
  const bound = /^(0\.0\.0\.0|::)$/.test(bindAddress) ? [] : [withPort(bindAddress)];
  const chosen = given === undefined ? [] : [/:\d+$/.test(given) ? given : `${given}:${config.httpsListenPort}`];
  // The limit spares the relay's address, which may be the only one that the internet reaches.
  const relayed = await relayAddresses(api);
  const direct = [...new Set([...chosen, ...bound, ...found])].slice(0, maxAddresses - relayed.length);
  const addresses = [...new Set([...direct, ...relayed])];
  if (addresses.length === 0) addresses.push(withPort("127.0.0.1"));
  return {
    addresses,
    caFingerprint: caFingerprintOf(api.ca.certificatePem),
    consoleHost: domain ?? addresses[0] ?? "",
  };
}
