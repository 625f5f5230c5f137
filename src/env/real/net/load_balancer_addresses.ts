/** Assigns load balancer IP addresses to this host. Implements node/load_balancer/host_addresses.ts. */
import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { formatIpv4, ipv4ToNumber } from "../../../lib/ipv4.ts";
import { describeError, type Log } from "../../log.ts";
import { batchInput, runOrThrow } from "../host/run_tool.ts";
import { ArpSocket, type NetworkInterface } from "./arp_socket.ts";
import { cachedInterfaces } from "./interfaces.ts";
import { readKernelRoutes } from "./kernel_routes.ts";

interface AssignedAddress {
  readonly address: string;
  /**
   * Whether another host is standing by to take over the address. If true, the address is removed from this host when
   * this process exits.
   */
  readonly hasStandby: boolean;
}

/** Wherry recognises its addresses by their label, "INTERFACE:lb". */
const addressLabel = "lb";
const noAddresses: ReadonlySet<string> = new Set();

/** The interface whose subnet contains the address. Undefined for a routed address, which needs no ARP. */
export function interfaceFor(address: string, interfaces = networkInterfaces()): NetworkInterface | undefined {
  for (const [name, entries = []] of Object.entries(interfaces))
    for (const { family, address: interfaceAddress, netmask, mac, internal } of entries) {
      const subnetSize = 2 ** 32 - ipv4ToNumber(netmask);
      if (family !== "IPv4" || internal || subnetSize < 2) continue;
      if (Math.floor(ipv4ToNumber(interfaceAddress) / subnetSize) === Math.floor(ipv4ToNumber(address) / subnetSize))
        return { name, mac };
    }
  return undefined;
}

/** The subnets of the host's interfaces, sorted. Container bridges and /32 addresses are skipped. */
export function hostNetworks(interfaces = cachedInterfaces()): string[] {
  const networks = new Set<string>();
  for (const [name, entries = []] of Object.entries(interfaces))
    for (const { family, address, netmask, internal } of entries) {
      const subnetSize = 2 ** 32 - ipv4ToNumber(netmask);
      if (family !== "IPv4" || internal || subnetSize < 2 || isContainerDevice(name)) continue;
      const first = Math.floor(ipv4ToNumber(address) / subnetSize) * subnetSize;
      const text = formatIpv4(first);
      networks.add(`${text}/${32 - Math.log2(subnetSize)}`);
    }
  return [...networks].sort();
}

const isContainerDevice = (name: string) => /^(docker|wherry|veth|br-)/.test(name);

/** The IPv4 addresses at which other hosts can reach this one, sorted. */
export function hostAddresses(interfaces = cachedInterfaces()): string[] {
  const entries = Object.entries(interfaces).flatMap(([name, all = []]) => (isContainerDevice(name) ? [] : all));
  const reachable = entries.filter(({ family, address }) => family === "IPv4" && !/^(127|169\.254)\./.test(address));
  return [...new Set(reachable.map(({ address }) => address))].sort();
}

/**
 * Returns the device to assign an address to. `lo` is preferred: the kernel still replies to ARP requests for the
 * address on every interface, and network managers leave addresses on `lo` alone. If the arp_ignore sysctl is set, the
 * address must be on `networkInterface` instead.
 */
export function deviceFor(networkInterface: NetworkInterface | undefined): string {
  if (networkInterface === undefined) return "lo";
  const hasArpIgnore = ["all", networkInterface.name].some((name) => {
    try {
      return Number(readFileSync(`/proc/sys/net/ipv4/conf/${name}/arp_ignore`, "utf8")) > 0;
    } catch {
      return false;
    }
  });
  return hasArpIgnore ? networkInterface.name : "lo";
}

/** The gateways of the default routes. */
export function defaultGateways(): string[] {
  return [...readKernelRoutes()].flatMap((route) => /^0\.0\.0\.0\/0 via (\S+)/.exec(route)?.[1] ?? []);
}

export class LoadBalancerAddresses {
  readonly #log: Log;
  #socket: ArpSocket | undefined;
  /** A shell process that outlives this one, and then removes the addresses that another host may take over. */
  #cleanupProcess: ChildProcess | undefined;
  #arpUnavailable = false;

  constructor(log: Log) {
    this.#log = log;
  }

  /**
   * Makes `addresses` the only load balancer addresses on this host, and announces the newly added addresses with ARP.
   */
  async setAddresses(addresses: readonly AssignedAddress[]): Promise<void> {
    const present = this.#currentAssignments();
    if (addresses.length === 0 && present.length === 0) return;
    /** Formats an assignment as `ip address` expects it, such as "192.0.2.100/32 dev lo". */
    const formatAssignment = ({ address }: AssignedAddress) => `${address}/32 dev ${deviceFor(interfaceFor(address))}`;
    const assignments = addresses.map(formatAssignment);
    const stale = present.filter((assignment) => !assignments.includes(assignment));
    const missing = assignments.filter((assignment) => !present.includes(assignment));
    const addCommand = (assignment: string) =>
      `address add ${assignment} label ${assignment.replace(/.* dev /, "")}:${addressLabel}`;
    const lines = [...stale.map((assignment) => `address del ${assignment}`), ...missing.map(addCommand)];
    // Start the cleanup process before adding the addresses, so that a crash in between cannot leave them behind.
    this.#replaceCleanupProcess(addresses.filter(({ hasStandby }) => hasStandby).map(formatAssignment));
    if (lines.length > 0) await runOrThrow("ip", ["-batch", "-"], batchInput(lines));
    await this.#openArpSocket();
    for (const assignment of missing) this.announce(assignment.replace(/\/.*/, ""));
  }

  async #openArpSocket(): Promise<void> {
    if (this.#socket !== undefined || this.#arpUnavailable) return;
    try {
      this.#socket = await ArpSocket.open();
    } catch (error) {
      this.#arpUnavailable = true;
      this.#log.warn(
        "cannot use ARP to probe or announce load balancer addresses; other hosts may take up to a minute to notice that an address has moved",
        {
          error: describeError(error),
        },
      );
    }
  }

  /** The addresses with Wherry's label, including those that an earlier process added. */
  #currentAssignments(): string[] {
    // A labelled address is listed under its label, not under its interface.
    return Object.entries(networkInterfaces()).flatMap(([name, entries = []]) =>
      name.endsWith(`:${addressLabel}`)
        ? entries.map(({ address }) => `${address}/32 dev ${name.slice(0, -addressLabel.length - 1)}`)
        : [],
    );
  }

  /**
   * Starts a new cleanup process for these addresses, and stops the previous one. When Wherry exits or is killed, the
   * cleanup process removes the addresses, so that another host can take them over. It is a shell script, because that
   * needs less than a megabyte of memory.
   */
  #replaceCleanupProcess(assignments: readonly string[]): void {
    const previousProcess = this.#cleanupProcess;
    this.#cleanupProcess = undefined;
    if (assignments.length > 0) {
      const script = `trap "" TERM INT HUP; read -r word; [ "$word" = stay ] || for assignment in "$@"; do ip address del $assignment; done`;
      const cleanupProcess = spawn("sh", ["-c", script, "wherry-addresses", ...assignments], {
        stdio: ["pipe", "ignore", "ignore"],
        detached: true,
      });
      cleanupProcess.on("error", (error) =>
        this.#log.warn("cannot start the process that removes load balancer addresses if Wherry crashes", {
          error: describeError(error),
        }),
      );
      cleanupProcess.stdin.on("error", () => undefined);
      cleanupProcess.unref();
      this.#cleanupProcess = cleanupProcess;
    }
    // "stay" makes the previous cleanup process exit without removing its addresses.
    previousProcess?.stdin?.end("stay\n");
  }

  announce(address: string): void {
    const networkInterface = interfaceFor(address);
    if (networkInterface !== undefined) this.#socket?.announce(networkInterface, address);
  }

  /**
   * Sends ARP probes for `targets`. If `neighbours` is given, those hosts and the default gateways are probed too.
   * Returns:
   * - `repliedAddresses`: the sender IPs of the ARP packets received from other hosts since the last call.
   * - `probedAddresses`: the IPs for which this call sent a probe.
   */
  async poll(
    targets: readonly string[],
    neighbours?: readonly string[],
  ): Promise<{ readonly repliedAddresses: ReadonlySet<string>; readonly probedAddresses: ReadonlySet<string> }> {
    await this.#openArpSocket();
    if (this.#socket === undefined) return { repliedAddresses: noAddresses, probedAddresses: noAddresses };
    const interfaces = networkInterfaces();
    const ownMacs = new Set(Object.values(interfaces).flatMap((entries) => (entries ?? []).map(({ mac }) => mac)));
    const received = this.#socket.read().filter(({ mac }) => !ownMacs.has(mac));
    const probedAddresses = new Set<string>();
    for (const address of [...targets, ...(neighbours === undefined ? [] : [...neighbours, ...defaultGateways()])]) {
      const networkInterface = interfaceFor(address, interfaces);
      if (networkInterface !== undefined && this.#socket.probe(networkInterface, address)) probedAddresses.add(address);
    }
    return { repliedAddresses: new Set(received.map(({ address }) => address)), probedAddresses };
  }

  close(): void {
    this.#socket?.close();
    this.#socket = undefined;
  }
}
