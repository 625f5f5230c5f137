/** Keeps pods from link-local addresses in this host's kernel, by running nft. */
import { existsSync } from "node:fs";
import { run, runOrThrow } from "../../env/real/host/run_tool.ts";
import type { LinkLocalFirewall } from "../link_local/guard.ts";
import { type Family, linkLocalScript, linkLocalTable } from "../link_local/link_local_table.ts";

const families = (): Family[] => (existsSync("/proc/net/if_inet6") ? ["ip", "ip6"] : ["ip"]);

export class KernelLinkLocal implements LinkLocalFirewall {
  #addresses: readonly string[] = [];

  async read(): Promise<readonly string[]> {
    const { stdout } = await run("nft", ["list", "set", "ip", linkLocalTable, "pods"]);
    this.#addresses = stdout.match(/\d+\.\d+\.\d+\.\d+/g) ?? [];
    return this.#addresses;
  }

  async apply(addresses: readonly string[]): Promise<void> {
    const scripts = families().map((family) => linkLocalScript(family, addresses));
    await runOrThrow("nft", ["-f", "-"], scripts.join(""));
    this.#addresses = addresses;
  }

  async restore(): Promise<readonly string[]> {
    if (this.#addresses.length === 0) return [];
    for (const family of families()) {
      const { stdout } = await run("nft", ["list", "chain", family, linkLocalTable, "forward"]);
      if (stdout.includes("goto refuse")) continue;
      await this.apply(this.#addresses);
      return [`nft table ${linkLocalTable}`];
    }
    return [];
  }
}

export async function removeLinkLocalRules(): Promise<void> {
  for (const family of families()) await run("nft", ["-f", "-"], linkLocalScript(family, []));
}
