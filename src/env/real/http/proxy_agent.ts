import type { Agent } from "node:http";

/**
 * A node:http agent that reaches `url` through the proxy, with a tunnel for TLS and for upgrades. The relay cannot use
 * undici, which discards the response to a rejected upgrade. The libraries are loaded on first use.
 */
export async function proxyAgent(proxy: string, url: string, isUpgrade = false): Promise<Agent> {
  return url.startsWith("https:") || isUpgrade
    ? new (await import("https-proxy-agent")).HttpsProxyAgent(proxy)
    : new (await import("http-proxy-agent")).HttpProxyAgent(proxy);
}
