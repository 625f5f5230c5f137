/** Announces LoadBalancer IPs from this node by ARP, and takes them over when their holder fails. See ../DESIGN.md. */
import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import {
  type AddressLease,
  addressLabel,
  addressLeaseNamespace,
  addressLeaseOf,
} from "../../kinds/coordination/address_lease.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import type { AddressLink } from "./address_link.ts";

export interface AddressAnnouncerOptions {
  readonly client: Client;
  readonly link: AddressLink;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly nodeName: string;
  /** Resolves when most of the servers have agreed that this one is with them. May take long, and may reject. */
  readonly askCluster: () => Promise<unknown>;
  /** Addresses of the other servers: whoever hears one of them is on the network still. */
  readonly neighbours: () => readonly string[];
}

/** So often the network is asked who has an address. */
const tickMs = 200;
/** Nobody has answered for so long: the holder is gone. Two that take an address at once would both give it up again, so they take turns. */
const silentMs = { holder: 600, standby: 800 };
/** Each time costs a round of messages between the servers. */
const askClusterEveryMs = 800;
/** Without an answer of the cluster for so long it is asked whether anybody is there at all. */
const doubtMs = 1200;
/** Who has heard nothing of the cluster for so long is cut off from it; and who has heard of no machine is from the network. */
const cutOffMs = { cluster: 1600, network: 1000 };
/** A question that hangs is asked anew after so long. */
const retryMs = 1000;
/** Neighbours are told of an address again after so many ticks: one may have missed it. */
const announceAgainAt: ReadonlySet<number> = new Set([1, 5, 25]);

export interface AnnouncerState {
  readonly role: "holder" | "standby";
  readonly isHolding: boolean;
  /** Most of the servers are with this one. */
  readonly isConnected: boolean;
  /** Some other machine is heard on the network. */
  readonly isOnNetwork: boolean;
  /** How long no other machine has answered for the address; 0: one does. */
  readonly silentMs: number;
}

/**
 * Whether this node is to answer for an address that others could have too. The holder does, as long as the cluster stands behind it. Else the network
 * itself decides: who is on it may have an address for which nobody answers, and gives it up to whoever does.
 */
export function mayHold(standing: AnnouncerState): boolean {
  const { role, isHolding, isConnected, isOnNetwork } = standing;
  if (role === "holder" && isConnected) return true;
  if (standing.silentMs === 0 || !(isConnected || isOnNetwork)) return false;
  return isHolding || standing.silentMs >= silentMs[role];
}

/**
 * Answers for the load balancers' addresses that the cluster's Leases give to this node, and stands by for others. Never rejects. At the end it gives up
 * what another node may have; the rest outlives this process.
 */
export async function runAddressAnnouncer(options: AddressAnnouncerOptions, signal: AbortSignal): Promise<void> {
  const { clock, link, nodeName } = options;
  const select = { namespace: addressLeaseNamespace, labelSelector: addressLabel };
  const leases = new Informer(leaseKind, { ...options, select });
  let wake = () => {};
  const changed = () => wake();
  leases.on({ add: changed, update: changed, delete: changed });
  signal.addEventListener("abort", changed, { once: true });
  const running = leases.run(signal);
  await Promise.race([leases.synced, running]);
  const watch = new AddressWatch(options);
  let posts: readonly AddressLease[] = [];
  while (!signal.aborted) {
    const woken = new Promise<void>((resolve) => {
      wake = resolve;
    });
    posts = leases
      .list()
      .flatMap((lease) => addressLeaseOf(lease) ?? [])
      .filter(({ holder, standby }) => holder === nodeName || standby === nodeName);
    await watch.look(posts);
    // Who is alone has nobody to look out for.
    const isAlone = posts.every(({ standby }) => standby === undefined);
    await Promise.race([woken, ...(isAlone && watch.isSettled ? [] : [sleep(clock, tickMs, signal)])]);
  }
  await watch.hold(posts.filter(({ standby }) => standby === undefined));
  link.close();
  await running;
}

class AddressWatch {
  readonly #options: AddressAnnouncerOptions;
  /** By address: when another machine answered last, or when it was first asked for. */
  readonly #answeredMs = new Map<string, number>();
  /** By address that this machine answers for: looks since it took it. */
  readonly #held = new Map<string, number>();
  #isShared = false;
  #clusterMs = Number.NEGATIVE_INFINITY;
  #networkMs = Number.NEGATIVE_INFINITY;
  #askedMs = Number.NEGATIVE_INFINITY;
  #applied: string | undefined;
  #complaint = "";

  constructor(options: AddressAnnouncerOptions) {
    this.#options = options;
  }

  /** What is to be held is held. */
  get isSettled(): boolean {
    return this.#complaint === "";
  }

  async look(posts: readonly AddressLease[]): Promise<void> {
    const { clock, nodeName, link } = this.#options;
    const shared = posts.filter(({ standby }) => standby !== undefined);
    // So far there was nothing to ask for; and what there is now, the cluster has just said.
    if (shared.length > 0 && !this.#isShared) this.#clusterMs = clock.monotonicMs();
    this.#isShared = shared.length > 0;
    if (this.#isShared) this.#askCluster();
    const isConnected = clock.monotonicMs() - this.#clusterMs < cutOffMs.cluster;
    const nowMs = await this.#listen(shared, isConnected);
    const isOnNetwork = nowMs - this.#networkMs < cutOffMs.network;
    const wanted = posts.filter(({ address, holder, standby }) => {
      if (standby === undefined) return true;
      const role = holder === nodeName ? "holder" : "standby";
      const silentMs = nowMs - (this.#answeredMs.get(address) ?? nowMs);
      return mayHold({ role, isHolding: this.#held.has(address), isConnected, isOnNetwork, silentMs });
    });
    await this.hold(wanted);
    for (const [address, looks] of this.#held) {
      if (announceAgainAt.has(looks)) link.announce(address);
      this.#held.set(address, looks + 1);
    }
  }

  /** Hears what others say, and asks anew for what this node may have to take, or to give up. Resolves with the time of that. */
  async #listen(shared: readonly AddressLease[], isConnected: boolean): Promise<number> {
    const { clock, link, neighbours, nodeName } = this.#options;
    const known = new Set(shared.map(({ address }) => address));
    for (const address of this.#answeredMs.keys()) if (!known.has(address)) this.#answeredMs.delete(address);
    if (shared.length === 0) return clock.monotonicMs();
    const doubtful = shared.filter(({ holder }) => !isConnected || holder !== nodeName).map(({ address }) => address);
    const isInDoubt = clock.monotonicMs() - this.#clusterMs >= doubtMs;
    const heard = await link.poll(doubtful, isInDoubt ? neighbours() : undefined);
    const nowMs = clock.monotonicMs();
    if (heard.addresses.size > 0) this.#networkMs = nowMs;
    for (const address of known) {
      const isAnswered = heard.addresses.has(address);
      // For what cannot be asked nobody is silent.
      if (isAnswered || !heard.asked.has(address) || !this.#answeredMs.has(address))
        this.#answeredMs.set(address, nowMs);
      // Another machine has it still: neighbours are told again who is right.
      if (isAnswered && this.#held.has(address)) this.#held.set(address, 0);
    }
    return nowMs;
  }

  /** Who is not answered asks no more than once a second: a question may hang for long, and the next one not. */
  #askCluster(): void {
    const { clock, askCluster } = this.#options;
    const nowMs = clock.monotonicMs();
    const isAnswered = this.#clusterMs >= this.#askedMs;
    if (nowMs - this.#askedMs < (isAnswered ? askClusterEveryMs : retryMs)) return;
    this.#askedMs = nowMs;
    const answered = () => {
      // It was true when it was asked.
      this.#clusterMs = Math.max(this.#clusterMs, nowMs);
    };
    askCluster().then(answered, () => undefined);
  }

  async hold(posts: readonly AddressLease[]): Promise<void> {
    const { link, log } = this.#options;
    const wanted = posts.map(({ address, standby }) => ({ address, isShared: standby !== undefined }));
    const text = JSON.stringify(wanted);
    if (text === this.#applied) return;
    try {
      await link.hold(wanted);
      this.#applied = text;
      this.#complaint = "";
    } catch (error) {
      const why = describeError(error);
      if (why !== this.#complaint) log.warn("cannot configure load balancer IPs; retrying", { error: why });
      this.#complaint = why;
      return;
    }
    const addresses = wanted.map(({ address }) => address);
    const gained = addresses.filter((address) => !this.#held.has(address));
    const lost = [...this.#held.keys()].filter((address) => !addresses.includes(address));
    for (const address of gained) this.#held.set(address, 0);
    for (const address of lost) this.#held.delete(address);
    if (gained.length > 0) log.info("announcing load balancer IPs from this node", { addresses: gained.join() });
    if (lost.length > 0) log.info("no longer announcing load balancer IPs from this node", { addresses: lost.join() });
  }
}
