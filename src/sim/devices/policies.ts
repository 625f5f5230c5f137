import type { PolicyFirewall, PolicyView } from "../../policy/policy_view.ts";

/** Records the NetworkPolicy rules that would be programmed into the kernel. */
export class SimPolicies implements PolicyFirewall {
  /** The rules in effect. Undefined means that all traffic is allowed. */
  view: PolicyView | undefined;
  /** The number of successful `apply` calls. */
  applyCount = 0;
  /** Fault injection: if set, `apply` fails with this message. */
  applyError: string | undefined;

  async apply(view: PolicyView | undefined): Promise<void> {
    if (this.applyError !== undefined) throw new Error(this.applyError);
    this.view = view;
    this.applyCount++;
  }

  async restore(): Promise<readonly string[]> {
    return [];
  }
}
