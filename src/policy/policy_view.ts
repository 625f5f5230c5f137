/**
 * The desired nftables state for NetworkPolicies. The sets and maps depend on the pods, and the chains depend on the
 * policies. Most sets are named after a hash of their selector. Each chain is named after a hash of its rules, so
 * changed rules produce a new chain. An update therefore only adds or removes chains, sets and set elements.
 */
export interface PolicyView {
  readonly node: NodeNetwork;
  readonly sets: ReadonlyMap<string, PolicySet>;
  /** The rules of each chain, in nft syntax. */
  readonly chains: ReadonlyMap<string, readonly string[]>;
}

/** The node's part of the pod network. */
export interface NodeNetwork {
  /** The node's pod CIDR, such as "10.42.1.0/24". */
  readonly podCidr: string;
  readonly clusterCidr: string;
  /** The bridge that the node's pods are attached to. */
  readonly bridge: string;
}

export interface PolicySet {
  /** The nft type, such as "ipv4_addr" for a set or "ipv4_addr : verdict" for a map. */
  readonly type: string;
  /** Further statements of the declaration, such as a timeout. */
  readonly options?: string;
  /** The elements by key. In a set, every value is "". */
  readonly elements: ReadonlyMap<string, string>;
}

/** A connection that an app's limits have refused in the last hour. */
export interface Refusal {
  readonly namespace: string;
  /** The pod's address. */
  readonly source: string;
  /** The address and the port, such as "587/TCP", that the pod connected to. */
  readonly address: string;
  readonly port: string;
  /** The address that the node would have forwarded the connection to. */
  readonly endpoint: string;
  readonly secondsAgo: number;
}

/** The interface to the kernel. real/kernel_policies.ts implements it with nft. */
export interface PolicyFirewall {
  /**
   * Applies `view` atomically, or throws without changing anything. If `view` is undefined, removes all policy rules.
   */
  apply(view: PolicyView | undefined): Promise<void>;
  /** Restores rules that another process has removed. Returns descriptions of what was missing. */
  restore(): Promise<readonly string[]>;
  refusals(): Promise<Refusal[]>;
}
