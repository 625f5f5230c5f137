/** The domain under which apps get automatic names. The web console imports this file. */
import type { TlsMode } from "./tls_annotation.ts";

/** In a setting, this word stands for a name under the apps domain. */
export const autoHost = "auto";

export const appsDomainPath = "/wherry/v1/apps-domain";
/** Its keys are `domain`, and `former` with one earlier domain on each line. */
export const appsDomainConfigMap = { namespace: "kube-system", name: "wherry-apps-domain" };

export interface AppsDomain {
  /** The owner's, or else the address domain of a node. Absent if neither exists. */
  readonly domain?: string | undefined;
  /** Set if the cluster has a relay. Relayed apps use it, unless the owner has a domain. */
  readonly relayDomain?: string | undefined;
  /** The owner's earlier domains, under which apps keep their names. */
  readonly former: readonly string[];
}

/**
 * Returns an address domain: sslip.io resolves every name under it to `ip`. Dots would let a name that ends in a digit
 * pass for a part of the address. "ip-" tells these names from those that owners have chosen, which have certificates.
 */
export const addressDomainOf = (ip: string): string => `ip-${ip.replace(/:$/, ":0").replace(/[.:]/g, "-")}.sslip.io`;

/** Returns the IP address if the host is an address domain, or under one. */
export function addressInHost(host: string): string | undefined {
  const text = /(?:^|\.)ip-([\da-f-]+)\.sslip\.io$/.exec(host)?.[1];
  return text?.replaceAll("-", /^\d+(-\d+){3}$/.test(text) ? "." : ":");
}

/** The label "relay" marks the names that always have HTTPS, because the relay passes no content over HTTP. */
export const relayDomainOf = (ip: string): string => `relay.${addressDomainOf(ip)}`;

export const isRelayName = (host: string): boolean => /\.relay\.ip-[\da-f-]+\.sslip\.io$/.test(host);

/** All of sslip.io shares one quota of public certificates, so only HTTP is sure to work for its names. */
export const urlOfHost = (host: string, tls?: TlsMode): string =>
  `${addressInHost(host) && !isRelayName(host) && tls !== "internal" ? "http" : "https"}://${host}`;
