/** Timeouts and limits of every HTTP listener of a node, and the proxies in front of it. */
export interface HttpSettings {
  /** CIDRs, IPv4 or IPv6. `X-Forwarded-*` headers and PROXY protocol headers are accepted only from these peers. */
  readonly trustedProxies: readonly string[];
}
