/**
 * Announces LoadBalancer IPs from this node by ARP. A Lease assigns each IP to a holder node and optionally a standby
 * node, which takes the IP over if the holder fails. See ../DESIGN.md.
 */

import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import {
  type AddressLease,
  addressLabel,
  addressLeaseNamespace,
  addressLeaseOf,
} from "../../wherry_api/networking/address_lease.ts";
import type { HostAddressManager } from "./host_addresses.ts";

export interface AddressAnnouncerOptions {
  readonly client: Client;
  readonly addressManager: HostAddressManager;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly nodeName: string;
  /** Resolves when a quorum of servers has confirmed that this server is a member. It may hang or throw. */
  readonly checkQuorum: () => Promise<unknown>;
  /** The IPs of the other servers. An ARP reply from any of them shows that this host is still on the network. */
  readonly neighbours: () => readonly string[];
}

/** The interval between ARP probes. */
const tickMs = 200;
/**
 * How long an IP must go without an ARP reply before this node takes it, by role. The delays differ so that the holder
 * and the standby do not take an IP at the same moment, which would make both release it again.
 */
const takeoverAfterMs = { holder: 600, standby: 800 };
/** The interval between quorum checks. Each costs a round of messages between the servers. */
const quorumCheckIntervalMs = 800;
/** After this long without a quorum, the neighbours are probed to check this host's own connectivity. */
const probeNeighboursAfterMs = 1200;
/**
 * `cluster` is the time without a quorum after which the node counts as cut off from the cluster. `network` is the time
 * without any ARP reply after which it counts as cut off from the network.
 */
const cutOffMs = { cluster: 1600, network: 1000 };
/** A quorum check that hangs is repeated after this long. */
const quorumRetryMs = 1000;
/** Gratuitous ARP is repeated this many ticks after taking an IP, in case a neighbour missed it. */
const announceAgainTicks: ReadonlySet<number> = new Set([1, 5, 25]);

export interface AnnouncerState {
  /** The role that the IP's Lease assigns to this node. */
  readonly role: "holder" | "standby";
  /** True if the IP is currently configured on this node, whatever the node's role. */
  readonly isHolding: boolean;
  /** True if this node can reach a quorum of servers. */
  readonly hasQuorum: boolean;
  /** True if another host has recently responded to ARP. */
  readonly isOnNetwork: boolean;
  /** The time since another host last sent an ARP reply for the IP; 0 if a host is replying now. */
  readonly msSinceArpReply: number;
}

/**
 * Decides whether this node should configure an IP that has a standby. If the Lease names this node as the holder and
 * the node can reach a quorum, the result is always true. Otherwise ARP decides: a node that is still on the network
 * takes the IP if no other host replies for that IP, and releases the IP if another host replies.
 */
export function shouldHold(state: AnnouncerState): boolean {
  const { role, isHolding, hasQuorum, isOnNetwork } = state;
  if (role === "holder" && hasQuorum) return true;
  if (state.msSinceArpReply === 0 || !(hasQuorum || isOnNetwork)) return false;
  return isHolding || state.msSinceArpReply >= takeoverAfterMs[role];
}

/**
 * Announces the LoadBalancer IPs that Leases assign to this node, and monitors those for which it is the standby. Never
 * throws. On shutdown it releases the IPs that have a standby, and leaves the others configured.
 */
export async function runAddressAnnouncer(options: AddressAnnouncerOptions, signal: AbortSignal): Promise<void> {
  const { clock, addressManager, nodeName } = options;
  const select = { namespace: addressLeaseNamespace, labelSelector: addressLabel };
  const leases = new Informer(leaseKind, { ...options, select });
  let wake = () => {};
  const onChange = () => wake();
  leases.on({ add: onChange, update: onChange, delete: onChange });
  signal.addEventListener("abort", onChange, { once: true });
  const informerRun = leases.run(signal);
  await Promise.race([leases.synced, informerRun]);
  const reconciler = new AddressReconciler(options);
  let assignedLeases: readonly AddressLease[] = [];
  while (!signal.aborted) {
    const woken = new Promise<void>((resolve) => {
      wake = resolve;
    });
    assignedLeases = leases
      .list()
      .flatMap((lease) => addressLeaseOf(lease) ?? [])
      .filter(({ holder, standby }) => holder === nodeName || standby === nodeName);
    await reconciler.sync(assignedLeases);
    // If no IP has a standby, there is no other node to monitor. Just wait for a Lease to change.
    const hasNoStandby = assignedLeases.every(({ standby }) => standby === undefined);
    await Promise.race([
      woken,
      ...(hasNoStandby && reconciler.didLastUpdateSucceed ? [] : [sleep(clock, tickMs, signal)]),
    ]);
  }
  await reconciler.setAddresses(assignedLeases.filter(({ standby }) => standby === undefined));
  addressManager.close();
  await informerRun;
}

class AddressReconciler {
  readonly #options: AddressAnnouncerOptions;
  /** For each IP, when another host last replied for it, or when it was first probed. */
  readonly #lastReplyMsByAddress = new Map<string, number>();
  /** For each IP that this host holds, the number of ticks since it took the IP. */
  readonly #ticksByHeldAddress = new Map<string, number>();
  #hasAddressWithStandby = false;
  #lastQuorumMs = Number.NEGATIVE_INFINITY;
  #lastReplyFromAnyHostMs = Number.NEGATIVE_INFINITY;
  #quorumCheckStartMs = Number.NEGATIVE_INFINITY;
  #appliedJson: string | undefined;
  #lastError = "";

  constructor(options: AddressAnnouncerOptions) {
    this.#options = options;
  }

  /** True unless the last attempt to configure the IPs failed. */
  get didLastUpdateSucceed(): boolean {
    return this.#lastError === "";
  }

  async sync(assignedLeases: readonly AddressLease[]): Promise<void> {
    const { clock, nodeName, addressManager } = this.#options;
    const leasesWithStandby = assignedLeases.filter(({ standby }) => standby !== undefined);
    // Quorum checks run only while an assigned IP has a standby, so there is no recent result when they begin. Assume a
    // quorum at that point, because the cluster has just delivered the Lease.
    if (leasesWithStandby.length > 0 && !this.#hasAddressWithStandby) this.#lastQuorumMs = clock.monotonicMs();
    this.#hasAddressWithStandby = leasesWithStandby.length > 0;
    if (this.#hasAddressWithStandby) this.#checkQuorum();
    const hasQuorum = clock.monotonicMs() - this.#lastQuorumMs < cutOffMs.cluster;
    const nowMs = await this.#pollArp(leasesWithStandby, hasQuorum);
    const isOnNetwork = nowMs - this.#lastReplyFromAnyHostMs < cutOffMs.network;
    const wanted = assignedLeases.filter(({ address, holder, standby }) => {
      if (standby === undefined) return true;
      const role = holder === nodeName ? "holder" : "standby";
      const msSinceArpReply = nowMs - (this.#lastReplyMsByAddress.get(address) ?? nowMs);
      return shouldHold({
        role,
        isHolding: this.#ticksByHeldAddress.has(address),
        hasQuorum,
        isOnNetwork,
        msSinceArpReply,
      });
    });
    await this.setAddresses(wanted);
    for (const [address, ticks] of this.#ticksByHeldAddress) {
      if (announceAgainTicks.has(ticks)) addressManager.announce(address);
      this.#ticksByHeldAddress.set(address, ticks + 1);
    }
  }

  /**
   * Records ARP replies, and sends new probes for the IPs that this node may have to take or release. Returns the
   * current time.
   */
  async #pollArp(leasesWithStandby: readonly AddressLease[], hasQuorum: boolean): Promise<number> {
    const { clock, addressManager, neighbours, nodeName } = this.#options;
    const addressesWithStandby = new Set(leasesWithStandby.map(({ address }) => address));
    for (const address of this.#lastReplyMsByAddress.keys())
      if (!addressesWithStandby.has(address)) this.#lastReplyMsByAddress.delete(address);
    if (leasesWithStandby.length === 0) return clock.monotonicMs();
    const addressesToProbe = leasesWithStandby
      .filter(({ holder }) => !hasQuorum || holder !== nodeName)
      .map(({ address }) => address);
    const shouldProbeNeighbours = clock.monotonicMs() - this.#lastQuorumMs >= probeNeighboursAfterMs;
    const pollResult = await addressManager.poll(addressesToProbe, shouldProbeNeighbours ? neighbours() : undefined);
    const nowMs = clock.monotonicMs();
    if (pollResult.repliedAddresses.size > 0) this.#lastReplyFromAnyHostMs = nowMs;
    for (const address of addressesWithStandby) {
      const hasReply = pollResult.repliedAddresses.has(address);
      // Restart the takeover delay if a host replied, or if the IP is new. Do the same if the IP was not probed,
      // because a missing reply then proves nothing.
      if (hasReply || !pollResult.probedAddresses.has(address) || !this.#lastReplyMsByAddress.has(address))
        this.#lastReplyMsByAddress.set(address, nowMs);
      // If another host still replies for an IP that this node holds, reset the tick count so that gratuitous ARP is
      // repeated.
      if (hasReply && this.#ticksByHeldAddress.has(address)) this.#ticksByHeldAddress.set(address, 0);
    }
    return nowMs;
  }

  /**
   * Starts a quorum check if one is due. A hanging check does not block later checks: the next check starts after
   * `quorumRetryMs`.
   */
  #checkQuorum(): void {
    const { clock, checkQuorum } = this.#options;
    const nowMs = clock.monotonicMs();
    const didLastCheckSucceed = this.#lastQuorumMs >= this.#quorumCheckStartMs;
    if (nowMs - this.#quorumCheckStartMs < (didLastCheckSucceed ? quorumCheckIntervalMs : quorumRetryMs)) return;
    this.#quorumCheckStartMs = nowMs;
    const onConfirmed = () => {
      // A success proves the quorum only for the time at which the check began.
      this.#lastQuorumMs = Math.max(this.#lastQuorumMs, nowMs);
    };
    checkQuorum().then(onConfirmed, () => undefined);
  }

  async setAddresses(assignedLeases: readonly AddressLease[]): Promise<void> {
    const { addressManager, log } = this.#options;
    const wanted = assignedLeases.map(({ address, standby }) => ({ address, hasStandby: standby !== undefined }));
    const text = JSON.stringify(wanted);
    if (text === this.#appliedJson) return;
    try {
      await addressManager.setAddresses(wanted);
      this.#appliedJson = text;
      this.#lastError = "";
    } catch (error) {
      const reason = describeError(error);
      if (reason !== this.#lastError) log.warn("cannot configure load balancer IPs; retrying", { error: reason });
      this.#lastError = reason;
      return;
    }
    const addresses = wanted.map(({ address }) => address);
    const gained = addresses.filter((address) => !this.#ticksByHeldAddress.has(address));
    const lost = [...this.#ticksByHeldAddress.keys()].filter((address) => !addresses.includes(address));
    for (const address of gained) this.#ticksByHeldAddress.set(address, 0);
    for (const address of lost) this.#ticksByHeldAddress.delete(address);
    if (gained.length > 0) log.info("announcing load balancer IPs from this node", { addresses: gained.join() });
    if (lost.length > 0) log.info("no longer announcing load balancer IPs from this node", { addresses: lost.join() });
  }
}
