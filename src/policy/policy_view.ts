/**
 * The desired kernel state for NetworkPolicies: sets and maps that depend on pods, and chains that depend on policies.
 * Chains and most sets are named after their content or selector, so two views differ only in names and elements.
 */
export interface PolicyView {
  readonly node: NodeNetwork;
  readonly sets: ReadonlyMap<string, PolicySet>;
  /** The rules of each chain, in nft syntax. */
  readonly chains: ReadonlyMap<string, readonly string[]>;
}

/** The node's part of the pod network. */
export interface NodeNetwork {
  /** "10.42.1.0/24" */
  readonly podCidr: string;
  readonly clusterCidr: string;
  /** The bridge that the node's pods are attached to. */
  readonly bridge: string;
}

export interface PolicySet {
  /** "ipv4_addr", or "ipv4_addr : verdict" for a map. */
  readonly type: string;
  /** Keys, with their values in a map and "" in a set. */
  readonly elements: ReadonlyMap<string, string>;
}

/** The interface to the kernel. real/kernel_policies.ts implements it with nft. */
export interface PolicyLink {
  /** Applies `view` atomically, or rejects without changing anything. Undefined removes all policy rules. */
  apply(view: PolicyView | undefined): Promise<void>;
  /** Restores rules that another process has removed. Returns descriptions of what was missing. */
  restore(): Promise<readonly string[]>;
}
