/**
 * Manages the API server's floating IP address on this host. Implements the interface in server/api_address/link.ts.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { networkInterfaces } from "node:os";
import { ipv4ToNumber } from "../../../lib/ipv4.ts";
import type { Clock } from "../../clock.ts";
import { describeError, type Log } from "../../log.ts";
import { runOrThrow } from "../host/run_tool.ts";
import { ArpSocket, type NetworkInterface } from "./arp_socket.ts";
import { defaultGateways, deviceFor, hostNetworks, interfaceFor } from "./load_balancer_addresses.ts";

const addressLabel = "api";
const lifetimeSeconds = "10";
const renewEveryMs = 3000;
const readInterfacesEveryMs = 2000;
/**
 * The script for the "guard", a watchdog process that removes the address if Wherry crashes or stalls. Wherry writes a
 * line to the guard's standard input as a heartbeat. If the input closes, or no line arrives for 1.2 s, the guard
 * removes the address. If the line is "stay", the guard exits without touching the address. The script needs bash,
 * because dash's `read` has no timeout.
 */
const guardScript = `trap "" TERM INT HUP
while read -r -t 1.2 word; do [ "$word" = stay ] && exit; done
ip address del "$1" dev "$2"`;

export class FloatingAddress {
  readonly #address: string;
  readonly #clock: Clock;
  readonly #log: Log;
  #socket: ArpSocket | undefined;
  #socketError: unknown;
  #guard: ChildProcess | undefined;
  #renewedAtMs = Number.NEGATIVE_INFINITY;
  #interfaces = networkInterfaces();
  #interfacesReadAtMs = Number.NEGATIVE_INFINITY;

  private constructor(address: string, clock: Clock, log: Log) {
    this.#address = address;
    this.#clock = clock;
    this.#log = log;
  }

  static async open(address: string, clock: Clock, log: Log): Promise<FloatingAddress> {
    const floatingAddress = new FloatingAddress(address, clock, log);
    try {
      floatingAddress.#socket = await ArpSocket.open();
    } catch (error) {
      floatingAddress.#socketError = error;
    }
    return floatingAddress;
  }

  /** Returns why this host cannot use the address, or undefined if it can. */
  async whyCannotAnnounce(): Promise<string | undefined> {
    if (this.#socket === undefined) return describeError(this.#socketError);
    const interfaces = networkInterfaces();
    for (const [name, entries = []] of Object.entries(interfaces))
      if (entries.some(({ address }) => address === this.#address))
        return `it is already assigned to ${name} on this host; choose an unused address`;
    const networks = hostNetworks(interfaces);
    for (const network of networks) {
      const [networkAddress = "", prefix] = network.split("/");
      const offset = ipv4ToNumber(this.#address) - ipv4ToNumber(networkAddress);
      const broadcastOffset = 2 ** (32 - Number(prefix)) - 1;
      if (offset > 0 && offset < broadcastOffset) return undefined;
      if (offset === 0 || offset === broadcastOffset)
        return `it is the network or broadcast address of ${network}; choose another address`;
    }
    return `it is outside this host's subnets (${networks.join(", ") || "none"}), so ARP cannot announce it; choose an unused address on the servers' subnet`;
  }

  /**
   * Assigns the address to this host, or renews its lifetime. Call this regularly, because each call is also the
   * guard's heartbeat.
   */
  async addOrRenew(): Promise<void> {
    this.#guard?.stdin?.write("\n");
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#renewedAtMs < renewEveryMs) return;
    const networkInterface = this.#interfaceFor(this.#address);
    if (networkInterface === undefined || this.#socket === undefined) throw new Error(await this.whyCannotAnnounce());
    const device = deviceFor(networkInterface);
    const cidr = `${this.#address}/32`;
    // Start the guard before adding the address, so that a crash in between cannot leave the address behind.
    this.#guard ??= this.#startGuard(cidr, device);
    const lifetime = ["valid_lft", lifetimeSeconds, "preferred_lft", lifetimeSeconds];
    this.#renewedAtMs = nowMs;
    try {
      await runOrThrow("ip", [
        "address",
        "replace",
        cidr,
        "dev",
        device,
        "label",
        `${device}:${addressLabel}`,
        ...lifetime,
      ]);
    } catch (error) {
      this.#renewedAtMs = Number.NEGATIVE_INFINITY;
      throw error;
    }
  }

  #startGuard(cidr: string, device: string): ChildProcess {
    // Its input is a socket, so bash would take the guard for a remote shell, and run root's .bashrc first.
    const guard = spawn("bash", ["--norc", "-c", guardScript, "wherry-api-address", cidr, device], {
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
    });
    guard.on("error", (error) =>
      this.#log.warn("cannot start the guard of the API address; after a crash, the address moves only after 10 s", {
        error: describeError(error),
      }),
    );
    guard.on("exit", () => {
      if (this.#guard !== guard) return;
      // The guard exited without being told to. This means that this process stalled, and the guard timed out and
      // removed the address. Reset the state, so that the next `addOrRenew` call adds the address again.
      this.#guard = undefined;
      this.#renewedAtMs = Number.NEGATIVE_INFINITY;
    });
    guard.stdin?.on("error", () => undefined);
    guard.unref();
    return guard;
  }

  async release(): Promise<void> {
    this.#renewedAtMs = Number.NEGATIVE_INFINITY;
    for (const [name, entries = []] of Object.entries(networkInterfaces()))
      if (name.endsWith(`:${addressLabel}`) && entries.some(({ address }) => address === this.#address))
        await runOrThrow("ip", [
          "address",
          "del",
          `${this.#address}/32`,
          "dev",
          name.slice(0, -addressLabel.length - 1),
        ]);
    // The address is already removed, so tell the guard to exit without running `ip address del`.
    this.#guard?.stdin?.end("stay\n");
    this.#guard = undefined;
  }

  announce(): void {
    const networkInterface = this.#interfaceFor(this.#address);
    if (networkInterface !== undefined) this.#socket?.announce(networkInterface, this.#address);
  }

  /**
   * Summarizes the ARP packets received since the last call, and sends a new probe for the floating address. If any
   * `neighbours` are given, they and the default gateways are probed too.
   * - `holderMac`: the MAC address of another host that is using the floating address, if any.
   * - `sawOtherHost`: whether any other host sent an ARP packet.
   */
  poll(neighbours: readonly string[]): { readonly holderMac: string | undefined; readonly sawOtherHost: boolean } {
    const localMacs = new Set(Object.values(this.#interfaces).flatMap((entries = []) => entries.map(({ mac }) => mac)));
    const received = (this.#socket?.read() ?? []).filter(({ mac }) => !localMacs.has(mac));
    for (const address of [this.#address, ...(neighbours.length === 0 ? [] : [...neighbours, ...defaultGateways()])]) {
      const networkInterface = this.#interfaceFor(address);
      if (networkInterface !== undefined) this.#socket?.probe(networkInterface, address);
    }
    return {
      holderMac: received.findLast(({ address }) => address === this.#address)?.mac,
      sawOtherHost: received.length > 0,
    };
  }

  /**
   * Finds the interface whose subnet contains the address. The interface list is cached, because listing is slow on a
   * node with many pods.
   */
  #interfaceFor(address: string): NetworkInterface | undefined {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#interfacesReadAtMs >= readInterfacesEveryMs) {
      this.#interfaces = networkInterfaces();
      this.#interfacesReadAtMs = nowMs;
    }
    return interfaceFor(address, this.#interfaces);
  }

  /** Closes the ARP socket and the guard's input. If the address is still assigned, the guard then removes it. */
  close(): void {
    this.#guard?.stdin?.end();
    this.#socket?.close();
    this.#socket = undefined;
  }
}
