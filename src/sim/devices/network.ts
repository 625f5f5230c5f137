/** The network between simulated hosts: reachability, latency and faults. */
import type { Clock } from "../../env/clock.ts";
import type { PeerLink } from "../../env/peer_link.ts";
import type { SeededRandom } from "../random.ts";
import type { FrameFaults, PeerHost } from "./peer_connection.ts";
import { type PeerFabric, SimulatedPeerNetwork } from "./peer_link.ts";

export interface SimulatedNetworkOptions {
  readonly clock: Clock;
  readonly random: SeededRandom;
  /** Records connections, rejections and faults in the trace. */
  readonly note?: (text: string) => void;
}

/**
 * The network that all hosts of a simulation share. As with TCP, data sent during a partition arrives when the
 * partition heals, unless one end has timed out first (after 2 to 3 s) and closed the connection.
 */
export class SimulatedNetwork implements PeerFabric {
  readonly clock: Clock;
  readonly random: SeededRandom;
  readonly note: (text: string) => void;
  /** The range of the one-way latency, which is uniformly distributed. */
  latencyMs: readonly [number, number] = [0.1, 0.5];
  /** The bandwidth of each connection, in each direction. */
  bytesPerMs = 100_000;
  /**
   * The probabilities that a frame is dropped, duplicated or reordered. All are 0 by default, because a real TCP
   * connection has no such faults.
   */
  frameFaults: FrameFaults = { drop: 0, duplicate: 0, reorder: 0 };
  readonly #hosts = new Map<string, SimulatedHost>();
  /** The blocked directions, as "from>to" with host names. */
  readonly #blockedDirections = new Set<string>();
  readonly #linkLatencies = new Map<string, readonly [number, number]>();

  constructor(options: SimulatedNetworkOptions) {
    this.clock = options.clock;
    this.random = options.random;
    this.note = options.note ?? (() => undefined);
  }

  /** Adds a host with these IP addresses. */
  addHost(name: string, ...addresses: readonly string[]): SimulatedHost {
    if (this.#hosts.has(name)) throw new Error(`A host named ${name} already exists`);
    const host = new SimulatedHost(this, name, addresses);
    this.#hosts.set(name, host);
    return host;
  }

  /** Blocks traffic between the two groups in both directions. Traffic within a group is not affected. */
  partition(first: readonly string[], second: readonly string[]): void {
    for (const a of first)
      for (const b of second) {
        this.#blockedDirections.add(`${a}>${b}`);
        this.#blockedDirections.add(`${b}>${a}`);
      }
    this.note(`network: ${first.join(",")} | ${second.join(",")}`);
    this.#reachabilityChanged();
  }

  /** Resets a host's connections, as a firewall might. */
  resetConnections(name: string): void {
    this.note(`network: the connections of ${name} are reset`);
    this.#hosts.get(name)?.breakConnections();
  }

  /** Blocks traffic in one direction only. */
  blockOneWay(from: string, to: string): void {
    this.#blockedDirections.add(`${from}>${to}`);
    this.note(`network: ${from} no longer reaches ${to}`);
    this.#reachabilityChanged();
  }

  /** Sets the latency between two hosts, in each direction. */
  setLatency(first: string, second: string, latencyMs: readonly [number, number]): void {
    this.#linkLatencies.set(`${first}>${second}`, latencyMs);
    this.#linkLatencies.set(`${second}>${first}`, latencyMs);
    this.note(`network: ${latencyMs.join(" to ")} ms between ${first} and ${second}`);
  }

  /** Removes partitions and added latency: between the two hosts if they are given, otherwise everywhere. */
  heal(first?: string, second?: string): void {
    const shouldHeal = (pair: string) =>
      first === undefined || pair === `${first}>${second}` || pair === `${second}>${first}`;
    for (const pairs of [this.#blockedDirections, this.#linkLatencies])
      for (const pair of [...pairs.keys()]) if (shouldHeal(pair)) pairs.delete(pair);
    this.note(first === undefined ? "network: healed" : `network: healed between ${first} and ${second}`);
    this.#reachabilityChanged();
  }

  /** Whether packets from one host currently reach the other. */
  canReach(from: PeerHost, to: PeerHost): boolean {
    return !this.#blockedDirections.has(`${from.name}>${to.name}`) && !from.isPaused && !to.isPaused;
  }

  delayMs(from: PeerHost, to: PeerHost): number {
    const [minMs, maxMs] = this.#linkLatencies.get(`${from.name}>${to.name}`) ?? this.latencyMs;
    return minMs + (maxMs - minMs) * this.random.fraction();
  }

  find(address: string, from: PeerHost) {
    const colon = address.lastIndexOf(":");
    const ip = address.slice(0, colon);
    const port = Number(address.slice(colon + 1));
    for (const peerHost of this.#hosts.values())
      if (peerHost.addresses.includes(ip) || (ip === "127.0.0.1" && peerHost === from))
        return { peerHost, listener: () => peerHost.listener(port) };
    return undefined;
  }

  /**
   * Simulates the network effect of SIGSTOP: the host neither sends nor receives. The caller must also stop the host's
   * clock.
   */
  pause(name: string): void {
    this.#setPaused(name, true);
  }

  /** Simulates SIGCONT, after which delayed data is delivered. */
  resume(name: string): void {
    this.#setPaused(name, false);
  }

  #setPaused(name: string, isPaused: boolean): void {
    const host = this.#hosts.get(name);
    if (host === undefined) throw new Error(`There is no host named ${name}`);
    host.isPaused = isPaused;
    this.note(`network: ${name} ${isPaused ? "is paused" : "goes on"}`);
    this.#reachabilityChanged();
  }

  #reachabilityChanged(): void {
    for (const host of this.#hosts.values()) host.onReachabilityChanged();
  }
}

/** A host on the network. Its addresses may change while it runs. */
export class SimulatedHost implements PeerHost {
  readonly name: string;
  addresses: readonly string[];
  isPaused = false;
  /** The PeerLink for processes on this host. */
  readonly link: PeerLink;
  readonly #listeners = new Map<number, SimulatedPeerNetwork>();
  /** One entry for each process that has opened `link`. Each entry holds all of that process's Raft connections. */
  readonly #openNetworks = new Set<SimulatedPeerNetwork>();
  readonly #random: SeededRandom;
  #nextPort = 50_000;

  constructor(fabric: PeerFabric, name: string, addresses: readonly string[]) {
    this.#random = fabric.random;
    this.name = name;
    this.addresses = addresses;
    this.link = {
      open: async (options, handler) => {
        const port = options.listen === undefined ? 0 : options.listen.port || this.#nextPort++;
        if (this.#listeners.has(port))
          throw new Error(`Cannot listen on ${options.listen?.address}:${port}: the address is in use`);
        const network = new SimulatedPeerNetwork(fabric, this, port, options, handler, () => {
          this.#listeners.delete(port);
          this.#openNetworks.delete(network);
        });
        if (port !== 0) this.#listeners.set(port, network);
        this.#openNetworks.add(network);
        return network;
      },
    };
  }

  listener(port: number): SimulatedPeerNetwork | undefined {
    return this.#listeners.get(port);
  }

  /**
   * Kills the host's processes. Peers see their connections close. Data in flight is either delivered or lost, at
   * random.
   */
  kill(): void {
    for (const network of [...this.#openNetworks]) network.shutDown(this.#random.chance(0.5) ? "flush" : "reset");
  }

  /** The host disappears without closing its connections. */
  cutPower(): void {
    for (const network of [...this.#openNetworks]) network.shutDown("silence");
  }

  breakConnections(): void {
    for (const network of this.#openNetworks) network.breakConnections();
  }

  /** Notifies the host's connections that the network's reachability has changed. */
  onReachabilityChanged(): void {
    for (const network of this.#openNetworks) network.onReachabilityChanged();
  }
}
