/**
 * The desired kernel state for NetworkPolicies: sets and maps that depend on pods, and chains that depend on policies.
 * Chains and most sets are named after their content or selector, so two views differ only in names and elements.
 */
export interface PolicyView {
  readonly node: NodeNetwork;
  readonly sets: ReadonlyMap<string, PolicySet>;
  /** Rules as nft writes them. */
  readonly chains: ReadonlyMap<string, readonly string[]>;
}

/** Where the node is in the pods' network. */
export interface NodeNetwork {
  /** "10.42.1.0/24" */
  readonly podCidr: string;
  readonly clusterCidr: string;
  /** The device that its pods are behind. */
  readonly bridge: string;
}

export interface PolicySet {
  /** "ipv4_addr", or "ipv4_addr : verdict" for a map. */
  readonly type: string;
  /** Keys, with their values in a map and "" in a set. */
  readonly elements: ReadonlyMap<string, string>;
}

/** The kernel as an effect: real in kernel_policies.ts. */
export interface PolicyLink {
  /** Makes the kernel do `view`: all of it, or nothing and an error. Undefined: there are no policies, and nothing is left of them. */
  apply(view: PolicyView | undefined): Promise<void>;
  /** Puts back what others have removed; returns what was missing, for people. */
  restore(): Promise<readonly string[]>;
}
