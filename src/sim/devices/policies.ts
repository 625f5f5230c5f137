import type { ForkFirewall, ForkView } from "../../policy/forks/fork_view.ts";
import type { PolicyFirewall, PolicyView, Refusal } from "../../policy/policy_view.ts";

/** Records the NetworkPolicy rules that would be programmed into the kernel. */
export class SimPolicies implements PolicyFirewall {
  /** The rules in effect. Undefined means that all traffic is allowed. */
  view: PolicyView | undefined;
  /** The number of successful `apply` calls. */
  applyCount = 0;
  /** Fault injection: if set, `apply` fails with this message. */
  applyError: string | undefined;
  /** What the kernel would have recorded. */
  refused: Refusal[] = [];

  async apply(view: PolicyView | undefined): Promise<void> {
    if (this.applyError !== undefined) throw new Error(this.applyError);
    this.view = view;
    this.applyCount++;
  }

  async restore(): Promise<readonly string[]> {
    return [];
  }

  async refusals(): Promise<Refusal[]> {
    return this.refused;
  }
}

/** Records the isolation of forks that would be programmed into the kernel. */
export class SimForkFirewall implements ForkFirewall {
  view: ForkView | undefined;
  /** Fault injection: if set, `apply` fails with this message. */
  applyError: string | undefined;
  /** The addresses of hostnames. */
  readonly dns = new Map<string, readonly string[]>();

  async apply(view: ForkView | undefined): Promise<void> {
    if (this.applyError !== undefined) throw new Error(this.applyError);
    this.view = view;
  }

  async restore(): Promise<readonly string[]> {
    return [];
  }

  async resolve(name: string): Promise<readonly string[]> {
    return this.dns.get(name) ?? [];
  }
}
