import type { PolicyLink, PolicyView } from "../../policy/policy_view.ts";

/** The kernel's part of NetworkPolicies, as it is remembered. */
export class SimPolicies implements PolicyLink {
  /** What holds now; undefined: everybody reaches everybody. */
  view: PolicyView | undefined;
  applied = 0;
  /** A fault: why nothing can be changed. */
  trouble: string | undefined;

  async apply(view: PolicyView | undefined): Promise<void> {
    if (this.trouble !== undefined) throw new Error(this.trouble);
    this.view = view;
    this.applied++;
  }

  async restore(): Promise<readonly string[]> {
    return [];
  }
}
