import type { Agent } from "node:http";

/**
 * What takes a request of node:http to `url` through that proxy: by a tunnel where it is encrypted or changes its protocol. The libraries are loaded
 * by the first request that needs them.
 */
export async function proxyAgent(proxy: string, url: string, isUpgrade = false): Promise<Agent> {
  return url.startsWith("https:") || isUpgrade
    ? new (await import("https-proxy-agent")).HttpsProxyAgent(proxy)
    : new (await import("http-proxy-agent")).HttpProxyAgent(proxy);
}
