import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { NetworkRepairResult } from "./pod_network_link.ts";

/** The kubelet's interface to NetworkPolicy enforcement. */
export interface PolicyGate {
  /**
   * Waits until the pod's NetworkPolicies are enforced for `address` (such as "10.42.0.7"). The caller must wait for
   * this before it attaches the pod to the network. Returns immediately if the node already knows that there are no
   * policies. Never throws.
   */
  waitUntilEnforced(pod: Observed<Pod>, address: string): Promise<void>;
  /** Called when the pod no longer has an IP. */
  releasePod(podUid: string): void;
  /**
   * Restores any missing NetworkPolicy rules. The kernel's rules are checked only if `rulesMayHaveChanged` is true,
   * which means that another process may have changed the firewall.
   */
  checkAndRepair(rulesMayHaveChanged: boolean): Promise<NetworkRepairResult>;
}

/** For a node that does not enforce NetworkPolicies. */
export const noPolicyGate: PolicyGate = {
  waitUntilEnforced: () => Promise.resolve(),
  releasePod: () => undefined,
  checkAndRepair: () => Promise.resolve({ restored: [], problems: [] }),
};

/** A gate that a pod passes only after it has passed all of `gates`. */
export const allGates = (gates: readonly PolicyGate[]): PolicyGate => ({
  async waitUntilEnforced(pod, address) {
    await Promise.all(gates.map((gate) => gate.waitUntilEnforced(pod, address)));
  },
  releasePod(podUid) {
    for (const gate of gates) gate.releasePod(podUid);
  },
  async checkAndRepair(rulesMayHaveChanged) {
    const results = await Promise.all(gates.map((gate) => gate.checkAndRepair(rulesMayHaveChanged)));
    return { restored: results.flatMap((each) => each.restored), problems: results.flatMap((each) => each.problems) };
  },
});
