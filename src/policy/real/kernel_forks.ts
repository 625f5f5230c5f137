/** Isolates forks in this host's kernel by running nft. */
import { run, runOrThrow } from "../../env/real/host/run_tool.ts";
import { bridgeTableScript, forkTable, ipTableScript, removeForkTableScript } from "../forks/fork_table.ts";
import type { ForkFirewall, ForkView } from "../forks/fork_view.ts";

export class KernelForks implements ForkFirewall {
  #current: ForkView | undefined;

  async apply(view: ForkView | undefined): Promise<void> {
    if (view === undefined) await removeForkRules();
    else {
      const bridgeScript = bridgeTableScript(view);
      await runOrThrow("nft", ["-f", "-"], ipTableScript(view) + bridgeScript);
      // This fails on a kernel without nftables on bridges, which is no problem while no fork runs here.
      if (bridgeScript === "") await run("nft", ["-f", "-"], removeForkTableScript("bridge"));
    }
    this.#current = view;
  }

  async restore(): Promise<readonly string[]> {
    const view = this.#current;
    if (view === undefined) return [];
    const has = async (family: string, chain: string, text: string) =>
      (await run("nft", ["list", "chain", family, forkTable, chain])).stdout.includes(text);
    const hasLinks = bridgeTableScript(view) === "" || (await has("bridge", "prerouting", "drop"));
    if (hasLinks && (await has("ip", "forward", "jump check"))) return [];
    await this.apply(view);
    return [`nft table ${forkTable}`];
  }

  async resolve(name: string, server: string): Promise<readonly string[]> {
    const { Resolver } = await import("node:dns/promises");
    const resolver = new Resolver({ timeout: 3000, tries: 1 });
    resolver.setServers([server]);
    return resolver.resolve4(name).catch(() => []);
  }
}

export async function removeForkRules(): Promise<void> {
  const { code } = await run("nft", ["-f", "-"], removeForkTableScript("ip") + removeForkTableScript("bridge"));
  if (code !== 0) await run("nft", ["-f", "-"], removeForkTableScript("ip"));
}
