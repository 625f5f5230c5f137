import type { Agent } from "node:http";

/**
 * Returns a node:http agent that connects to `url` through the proxy, using a CONNECT tunnel for TLS and for upgrades.
 * The HTTP relay (relay.ts) needs this because it cannot use undici, which discards the response to a rejected upgrade.
 * The libraries are loaded on first use.
 */
export async function proxyAgent(proxy: string, url: string, isUpgrade = false): Promise<Agent> {
  return url.startsWith("https:") || isUpgrade
    ? new (await import("https-proxy-agent")).HttpsProxyAgent(proxy)
    : new (await import("http-proxy-agent")).HttpProxyAgent(proxy);
}
