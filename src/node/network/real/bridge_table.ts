/** Writes the bridge's nftables table, and keeps the pods' source addresses in it. See ../../DESIGN.md. */
import { readFile } from "node:fs/promises";
import { run, type ToolResult } from "../../../env/real/host/run_tool.ts";
import type { NodeNetworkConfig } from "../pod_network_link.ts";
import { bridgeRules, parsePodSources, podSourcesScript, podTable, sourceCheckRules } from "../pod_rules.ts";

const apply = (script: string) => run("nft", ["-f", "-"], script);
const errorOf = ({ stderr }: ToolResult) => `nft: ${stderr.trim().split("\n")[0]}`;

export class BridgeTable {
  /** Undefined until the elements of an earlier process are read. They stay, so a restart leaves no pod unchecked. */
  #sources: Map<string, string> | undefined;
  /** The changes that the next write applies. Undefined removes a veth. */
  readonly #changes = new Map<string, string | undefined>();
  #config: NodeNetworkConfig | undefined;
  #state: "complete" | "withoutSourceCheck" | "unsupported" = "complete";
  #problems: readonly string[] = [];
  #lastWrite: Promise<unknown> = Promise.resolve();

  /** What this kernel cannot do. Pods start all the same. */
  get problems(): readonly string[] {
    return this.#problems;
  }

  /** Replaces the table in one transaction. */
  write(config: NodeNetworkConfig): Promise<void> {
    this.#config = config;
    return this.#serialize(() => this.#writeTable(config));
  }

  /** Resolves when the veth carries only `address` as its source, or any address if that is undefined. */
  setSource(veth: string, address: string | undefined): Promise<void> {
    this.#changes.set(veth, address);
    return this.#serialize(async () => {
      const config = this.#config;
      if (config === undefined) return;
      const { sources, hasChanged } = await this.#takeChanges();
      if (!hasChanged || this.#state !== "complete") return;
      if ((await apply(podSourcesScript(sources))).code !== 0) await this.#writeTable(config);
    });
  }

  /** Whether another process has removed the table or its rules. */
  async isMissing(): Promise<boolean> {
    if (this.#state === "unsupported") return false;
    const { stdout } = await run("nft", ["--terse", "list", "table", "bridge", podTable]);
    return !stdout.includes("daddr set") || (this.#state === "complete" && !stdout.includes("@sources"));
  }

  remove(): Promise<void> {
    this.#config = undefined;
    return this.#serialize(async () => {
      this.#sources = undefined;
      this.#changes.clear();
      await run("nft", ["delete", "table", "bridge", podTable]);
    });
  }

  #serialize(work: () => Promise<void>): Promise<void> {
    const done = this.#lastWrite.then(work);
    this.#lastWrite = done.catch(() => undefined);
    return done;
  }

  async #takeChanges(): Promise<{ sources: Map<string, string>; hasChanged: boolean }> {
    this.#sources ??= await readSourcesOfExistingVeths();
    const sources = this.#sources;
    let hasChanged = false;
    for (const [veth, address] of this.#changes) {
      hasChanged ||= sources.get(veth) !== address;
      if (address === undefined) sources.delete(veth);
      else sources.set(veth, address);
    }
    this.#changes.clear();
    return { sources, hasChanged };
  }

  async #writeTable(config: NodeNetworkConfig): Promise<void> {
    const { sources } = await this.#takeChanges();
    const complete = await apply(bridgeRules(config) + sourceCheckRules + podSourcesScript(sources));
    if (complete.code === 0) {
      this.#state = "complete";
      this.#problems = [];
      return;
    }
    const basic = await apply(bridgeRules(config));
    this.#state = basic.code === 0 ? "withoutSourceCheck" : "unsupported";
    this.#problems = [
      basic.code === 0
        ? `the source addresses of pods cannot be checked, so a pod on this node can pose as another: use the distribution's kernel and nftables (${errorOf(complete)})`
        : `this kernel does not support nftables on bridges (CONFIG_NF_TABLES_BRIDGE), so Services and NetworkPolicies may not work between pods on this node, and a pod can pose as another: use the distribution's kernel (${errorOf(basic)})`,
    ];
  }
}

async function readSourcesOfExistingVeths(): Promise<Map<string, string>> {
  const { stdout } = await run("nft", ["list", "set", "bridge", podTable, "sources"]);
  const devices = await readFile("/proc/net/dev", "utf8");
  return new Map([...parsePodSources(stdout)].filter(([veth]) => devices.includes(`${veth}:`)));
}
