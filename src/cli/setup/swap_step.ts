/** Decides whether `wherry setup` adds swap. It has no effects. See DESIGN.md. */
import { hasEnoughSwap } from "../../cluster/installation/swap_plan.ts";
import { isBelowOneGigabyte } from "../../lib/small_host.ts";
import type { HostFacts } from "./host_facts.ts";

export interface SwapFlags {
  /** True for --swap, and false for --no-swap. */
  readonly swap?: boolean | undefined;
  readonly yes?: boolean | undefined;
}

export interface SwapStep {
  readonly kind: "addSwap";
  /** True if --swap asks for it. Otherwise setup continues on a host that cannot have a swap file. */
  readonly isRequired: boolean;
}

/** For a new single server or agent. Swap has a cost to secrets, so the owner must see the question or pass --swap. */
export function planSwapStep(host: HostFacts, { swap, yes }: SwapFlags): { steps: SwapStep[]; notes: string[] } {
  const isWanted = swap ?? isBelowOneGigabyte(host.memoryBytes);
  if (!isWanted || hasEnoughSwap(host)) return { steps: [], notes: [] };
  if (swap === undefined && yes === true) {
    const note = "This host has less than 1 GB of memory, but --yes alone adds no swap.";
    return { steps: [], notes: [`${note} To add it, run there: sudo wherry doctor --swap`] };
  }
  return { steps: [{ kind: "addSwap", isRequired: swap === true }], notes: [] };
}
