import type { Agent } from "node:http";

/**
 * Returns a node:http agent that connects to `url` through the proxy. It uses a CONNECT tunnel for HTTPS and for
 * protocol upgrades such as WebSocket. The proxy agent packages are loaded on first use.
 *
 * The HTTP relay (relay.ts) needs this agent because it uses node:http. It cannot use undici, which discards the
 * server's response if an upgrade is rejected.
 */
export async function proxyAgent(proxy: string, url: string, isUpgrade = false): Promise<Agent> {
  return url.startsWith("https:") || isUpgrade
    ? new (await import("https-proxy-agent")).HttpsProxyAgent(proxy)
    : new (await import("http-proxy-agent")).HttpProxyAgent(proxy);
}
