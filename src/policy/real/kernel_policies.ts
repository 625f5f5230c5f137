/** Applies NetworkPolicies to this host's kernel by running nft. */
import { run, runOrThrow } from "../../env/real/host/run_tool.ts";
import { fullTableScript, policyTable, refusalsScript, removeTableScript, tableDiffScript } from "../kernel_table.ts";
import { parseRefusals, refusalsSet } from "../limits_rules.ts";
import type { PolicyFirewall, PolicyView, Refusal } from "../policy_view.ts";

export class KernelPolicies implements PolicyFirewall {
  /**
   * The last applied state, or "nothing" if the table was removed. Undefined until the first apply, because the kernel
   * may still have unknown rules from a previous run.
   */
  #current: PolicyView | "nothing" | undefined;
  readonly #restrictIpv6: (addresses: ReadonlySet<string>) => Promise<void>;

  /** Egress rules are enforced only for IPv4, so `restrictIpv6` must take IPv6 from the pods that have any. */
  constructor(restrictIpv6: (addresses: ReadonlySet<string>) => Promise<void> = async () => {}) {
    this.#restrictIpv6 = restrictIpv6;
  }

  async apply(view: PolicyView | undefined): Promise<void> {
    const current = this.#current;
    if (view === undefined) {
      if (current !== "nothing") await runOrThrow("nft", ["-f", "-"], removeTableScript);
    } else if (current === undefined || current === "nothing") await this.#rewrite(view);
    else {
      const change = tableDiffScript(current, view);
      // If the incremental change fails, another process must have removed or modified the table, so rewrite it
      // completely.
      if (change !== "" && (await run("nft", ["-f", "-"], change)).code !== 0) await this.#rewrite(view);
    }
    this.#current = view ?? "nothing";
    await this.#restrictIpv6(new Set(view?.sets.get("egress")?.elements.keys()));
  }

  /** Re-creates the table if another process has removed it. Returns descriptions of what was restored. */
  async restore(): Promise<readonly string[]> {
    const view = this.#current;
    if (view === undefined || view === "nothing") return [];
    const listing = await run("nft", ["list", "chain", "ip", policyTable, "forward"]);
    if (listing.stdout.includes("vmap @ingress") || this.#current !== view) return [];
    await runOrThrow("nft", ["-f", "-"], fullTableScript(view));
    return [`nft table ${policyTable}`];
  }

  async refusals(): Promise<Refusal[]> {
    if (this.#current === "nothing") return [];
    return parseRefusals(await runOrThrow("nft", ["--json", "list", "table", "ip", policyTable]));
  }

  /** Keeps the refusals if it can, but never fails for their sake. */
  async #rewrite(view: PolicyView): Promise<void> {
    const isRecording = [...view.sets.values()].includes(refusalsSet);
    const kept = refusalsScript(view, isRecording ? await this.refusals().catch(() => []) : []);
    await runOrThrow("nft", ["-f", "-"], fullTableScript(view));
    if (kept !== "") await run("nft", ["-f", "-"], kept);
  }
}

export async function removePolicies(): Promise<void> {
  await run("nft", ["-f", "-"], removeTableScript);
}
