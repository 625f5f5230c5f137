import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { NetworkRepairResult } from "./pod_network_link.ts";

/** What the kubelet needs from NetworkPolicy enforcement. */
export interface PolicyGate {
  /**
   * Resolves when what NetworkPolicies say of the pod holds for `address` ("10.42.0.7"): not before may it be wired. At once while there are none. Never rejects, and
   * may wait as long as policies are not known.
   */
  guarded(pod: Observed<Pod>, address: string): Promise<void>;
  /** The pod has no address any more. */
  released(podUid: string): void;
  /** As PodNetwork.restore: for what the calls above made. `look`: something may have changed the kernel's rules. */
  restore(look: boolean): Promise<NetworkRepairResult>;
}

/** For a node that does not enforce NetworkPolicies. */
export const noPolicyGate: PolicyGate = {
  guarded: () => Promise.resolve(),
  released: () => undefined,
  restore: () => Promise.resolve({ restored: [], problems: [] }),
};
