/** Gives pods and builders an IPv6 path to other hosts, if this host has IPv6. See ../../DESIGN.md. */
import { readdirSync, readFileSync } from "node:fs";
import { readlink, writeFile } from "node:fs/promises";
import { describeError, type Log } from "../../../env/log.ts";
import { realKernelFiles } from "../../../env/real/host/kernel_files.ts";
import { batchInput, run, runOrThrow } from "../../../env/real/host/run_tool.ts";
import { hostIpv6Addresses, reachesOnlyIpv6, readIpv6Table } from "../../../env/real/net/ipv6_addresses.ts";
import { builderIpv6Address, podIpv6Cidr, podIpv6Gateway, podIpv6Of } from "../../../lib/node_ipv6.ts";
import { grantedGroup, ipv6Rules, ipv6Table, removeIpv6RulesScript } from "../ipv6_rules.ts";
import { bridgeName } from "../pod_rules.ts";
import { hostVethNameOf } from "../veth_name.ts";
import { removeFromTrustedZone } from "./firewalld.ts";
import { readClosedToIpv6 } from "./host_ipv6.ts";
import { openIpv6ForwardChain } from "./pod_firewall.ts";

const settings = "/proc/sys/net/ipv6/conf";
const readSetting = (path: string) => realKernelFiles.read(`${settings}/${path}`)?.trim();
const writeSetting = (path: string, value: number) => writeFile(`${settings}/${path}`, String(value));

/** Records on the bridge that Wherry has turned forwarding on. Like the setting, it lasts until the next boot. */
const ownerAlias = "wherry-forwards-ipv6";
const hasOwnerAlias = async () => (await run("ip", ["link", "show", "dev", bridgeName])).stdout.includes(ownerAlias);

/** Whether the bridge has its IPv6 address, which it gets only after the rules are in place. */
export const isPodIpv6On = (): boolean =>
  new RegExp(`^fe80${"0".repeat(27)}1 .* ${bridgeName}$`, "m").test(readIpv6Table());

export const netnsOf = (pid: number): Promise<string> => readlink(`/proc/${pid}/ns/net`).catch(() => "");

const runInNetns = (pid: number, script: string) =>
  runOrThrow("nsenter", ["-t", String(pid), "-n", "sh", "-ec", `cd ${settings}\n${script}`]);

/** The address is a /128, so that every packet goes to the host. */
const configureScript = (device: string, address: string) => `
echo 0 >${device}/accept_ra; echo 0 >${device}/accept_dad; echo 0 >${device}/disable_ipv6
ip -6 address replace ${address}/128 dev ${device} nodad`;
const defaultRoute = (device: string) => `default via ${podIpv6Gateway} dev ${device}`;

/** Connects a builder's network namespace to the bridge as eth1. The link disappears with the namespace. */
export async function connectBuilder(pid: number): Promise<void> {
  const veth = `whrb${pid}`;
  const [, mtu = "1280"] = /\bmtu (\d+)/.exec(await runOrThrow("ip", ["link", "show", "dev", bridgeName])) ?? [];
  const commands = [
    `link add ${veth} mtu ${mtu} type veth peer name eth1 mtu ${mtu} netns ${pid}`,
    `link set ${veth} group ${grantedGroup} master ${bridgeName} up`,
  ];
  await runOrThrow("ip", ["-batch", "-"], batchInput(commands));
  const script = `echo 0 >lo/disable_ipv6; echo 1 >all/forwarding; ${configureScript("eth1", builderIpv6Address)}
ip link set eth1 up; ip -6 route replace ${defaultRoute("eth1")}`;
  await runInNetns(pid, script);
}

export interface Ipv6Pod {
  readonly pid: number;
  readonly netns: string;
  /** The IPv4 address, without a prefix length. */
  readonly address: string;
  readonly mayUseIpv6: boolean;
}

export class PodIpv6 {
  readonly #log: Log;
  /** `isGranted` is undefined until it is set in the kernel, where an earlier process may have left either value. */
  readonly #pods = new Map<string, Ipv6Pod & { isGranted?: boolean }>();
  /** Undefined until the NetworkPolicies are known. */
  #restricted: ReadonlySet<string> | undefined;
  #closed: readonly string[] = [];
  #ownsForwarding: boolean | undefined;
  #appliedScript: string | undefined;
  #lastError = "";
  #queue: Promise<unknown> = Promise.resolve();

  constructor(log: Log) {
    this.#log = log;
  }

  get isOn(): boolean {
    return this.#appliedScript !== undefined;
  }

  get closed(): readonly string[] {
    return this.#closed;
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(work);
    this.#queue = done.catch(() => undefined);
    return done;
  }

  /** Resolves when no pod with one of these addresses can use IPv6. */
  restrict(addresses: ReadonlySet<string>): Promise<void> {
    this.#restricted = addresses;
    return this.#enqueue(() => this.#syncPods());
  }

  attach(uid: string, pod: Ipv6Pod): Promise<void> {
    this.#pods.set(uid, { ...pod });
    return this.#enqueue(() => this.#syncPods());
  }

  detach(uid: string): void {
    this.#pods.delete(uid);
  }

  /**
   * Sets IPv6 up once the host has it, and then repairs it. Returns the parts that were missing. Never throws, because
   * pods work without IPv6.
   */
  maintain(shouldCheckRules: boolean): Promise<string[]> {
    return this.#enqueue(async () => {
      if (this.#lastError !== "" && !shouldCheckRules) return [];
      try {
        const missing = await this.#maintain(shouldCheckRules);
        this.#lastError = "";
        return missing;
      } catch (error) {
        const text = describeError(error);
        if (text !== this.#lastError) this.#log.warn("cannot give pods IPv6; retrying", { error: text });
        this.#lastError = text;
        return [];
      }
    });
  }

  async #maintain(shouldCheckRules: boolean): Promise<string[]> {
    const wasOn = this.isOn;
    const hasGateway = isPodIpv6On();
    if (!wasOn && !hasGateway && hostIpv6Addresses().length === 0) return [];
    const isForwarding = readSetting("all/forwarding") === "1";
    this.#ownsForwarding ??= await hasOwnerAlias();
    this.#ownsForwarding ||= !isForwarding;
    const ownsForwarding = this.#ownsForwarding;
    const devices = readFileSync("/proc/net/dev", "utf8");
    if (!wasOn || shouldCheckRules) this.#closed = await readClosedToIpv6();
    const isClosed = this.#closed.includes("pods");
    const script = ipv6Rules({ devices, ownsForwarding, lacksIpv4: reachesOnlyIpv6(), isClosed });
    const missing = hasGateway && isForwarding ? [] : ["IPv6 forwarding for pods"];
    if (wasOn && shouldCheckRules && !(await hasRules())) missing.push(`nft table ${ipv6Table}`);
    const isOutdated = missing.length > 0 || script !== this.#appliedScript;
    if (isOutdated) await runOrThrow("nft", ["-f", "-"], script);
    if (ownsForwarding && (isOutdated || shouldCheckRules)) await keepAcceptingAdvertisements();
    if (isOutdated) await prepareBridge(ownsForwarding);
    if (!isForwarding) await writeSetting("all/forwarding", 1);
    this.#appliedScript = script;
    if (isOutdated || shouldCheckRules) missing.push(...(await openIpv6ForwardChain()));
    await this.#syncPods();
    return wasOn ? missing : [];
  }

  async #syncPods(): Promise<void> {
    if (!this.isOn) return;
    for (const [uid, pod] of this.#pods) {
      const mayUseIpv6 = pod.mayUseIpv6 && !this.#closed.includes("pods");
      // A pod keeps what it has until the policies are known.
      if (this.#restricted === undefined && mayUseIpv6) continue;
      const isGranted = mayUseIpv6 && this.#restricted?.has(pod.address) === false;
      if (isGranted === pod.isGranted) continue;
      const group = String(isGranted ? grantedGroup : 0);
      const { code, stderr } = await run("ip", ["link", "set", "dev", hostVethNameOf(uid), "group", group]);
      if (code !== 0 && !/Cannot find device/.test(stderr))
        throw new Error(`Cannot set whether the pod ${uid} may use IPv6: ${stderr.trim()}`);
      pod.isGranted = isGranted;
      if (code !== 0 || (await netnsOf(pod.pid)) !== pod.netns) continue;
      // The pod's own sysctl may turn IPv6 off, and the pod may have its own default route.
      const grant = `[ "$(cat all/disable_ipv6)" = 0 ] || exit 0${configureScript("eth0", podIpv6Of(pod.address))}
ip -6 route add ${defaultRoute("eth0")} || true`;
      await runInNetns(pod.pid, isGranted ? grant : "echo 1 >eth0/disable_ipv6").catch(async (error: unknown) => {
        if (this.#pods.has(uid) && (await netnsOf(pod.pid)) === pod.netns)
          this.#log.warn("cannot change a pod's IPv6 address", { podUid: uid, error: describeError(error) });
      });
    }
  }

  /** Must run while the bridge still exists. */
  remove(): Promise<void> {
    return this.#enqueue(async () => {
      if (await hasOwnerAlias()) await writeSetting("all/forwarding", 0);
      if (isPodIpv6On()) await removeFromTrustedZone([podIpv6Cidr]);
      await run("nft", ["-f", "-"], removeIpv6RulesScript);
      this.#pods.clear();
      this.#appliedScript = undefined;
      this.#ownsForwarding = undefined;
    });
  }
}

async function hasRules(): Promise<boolean> {
  const has = async (family: string, chain: string, text: string) =>
    (await run("nft", ["list", "chain", family, ipv6Table, chain])).stdout.includes(text);
  return (await has("ip6", "from_pods", "goto refuse")) && has("bridge", "prerouting", "iifgroup");
}

async function prepareBridge(ownsForwarding: boolean): Promise<void> {
  for (const name of ["accept_ra", "accept_dad", "disable_ipv6"]) await writeSetting(`${bridgeName}/${name}`, 0);
  const commands = [
    ...(ownsForwarding ? [`link set ${bridgeName} alias ${ownerAlias}`] : []),
    `route replace ${podIpv6Cidr} dev ${bridgeName}`,
    `address replace ${podIpv6Gateway}/64 dev ${bridgeName} nodad`,
  ];
  await runOrThrow("ip", ["-batch", "-"], batchInput(commands));
}

/**
 * With forwarding on, the kernel deletes the routes from router advertisements, and ignores new ones, on every
 * interface whose `accept_ra` is not 2.
 */
async function keepAcceptingAdvertisements(): Promise<void> {
  for (const device of readdirSync(settings))
    if (!/^(all$|lo$|wherry|whr|veth)/.test(device) && readSetting(`${device}/accept_ra`) === "1")
      await writeSetting(`${device}/accept_ra`, 2);
}
