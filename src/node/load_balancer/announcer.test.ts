import { expect, test } from "bun:test";
import {
  type AddressLease,
  addressLabel,
  setAddressLease,
} from "../../additions/wherry_api/networking/address_lease.ts";
import { Client } from "../../client/client.ts";
import { type Lease, leaseKind } from "../../kinds/coordination/lease.ts";
import { editable } from "../../kinds/kind.ts";
import { SimAddresses } from "../../sim/devices/load_balancer_addresses.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";
import { type AnnouncerState, runAddressAnnouncer, shouldHold } from "./announcer.ts";

/**
 * The LoadBalancer IP under test. A Lease assigns it to one node (the holder), and may name a standby node that takes
 * over if the holder fails.
 */
const address = "192.0.2.100";

test("shouldHold depends on the node's role, quorum and ARP replies", () => {
  const healthy: AnnouncerState = {
    role: "holder",
    isHolding: true,
    hasQuorum: true,
    isOnNetwork: true,
    msSinceArpReply: 5000,
  };
  const shouldHoldWith = (change: Partial<AnnouncerState>) => shouldHold({ ...healthy, ...change });
  expect(shouldHoldWith({ isHolding: false, msSinceArpReply: 0 })).toBe(true);
  // Without a quorum, the holder keeps the IP if it is still on the network and no other host replies for that IP.
  expect(shouldHoldWith({ hasQuorum: false })).toBe(true);
  expect(shouldHoldWith({ hasQuorum: false, msSinceArpReply: 0 })).toBe(false);
  expect(shouldHoldWith({ hasQuorum: false, isOnNetwork: false })).toBe(false);
  // The standby takes an IP after 800 ms without a response, and releases it if another host responds.
  const standby = { role: "standby", isHolding: false } as const;
  expect([600, 800].map((silentMs) => shouldHoldWith({ ...standby, msSinceArpReply: silentMs }))).toEqual([
    false,
    true,
  ]);
  expect(shouldHoldWith({ role: "standby", msSinceArpReply: 0 })).toBe(false);
  expect(shouldHoldWith({ ...standby, hasQuorum: false, isOnNetwork: false })).toBe(false);
});

/**
 * Runs an announcer for each host on one network. To make a host lose quorum, remove it from `hostsWithQuorum`. To take
 * a host off the network, add it to `unplugged`.
 */
function startAnnouncers(sim: Simulation, names: readonly string[]) {
  const { clock, log } = sim;
  const client = new Client(new FakeApi(clock, sim.random.fork()));
  const unplugged = new Set<string>();
  const hosts = names.map((name, at) => {
    const stop = new AbortController();
    const addresses = new SimAddresses(() =>
      unplugged.has(name) ? [] : hosts.filter((other) => other.name !== name && !unplugged.has(other.name)),
    );
    return { name, address: `192.0.2.${11 + at}`, addresses, stop };
  });
  const connected = new Set(names);
  for (const { name, addresses: link, stop } of hosts)
    runAddressAnnouncer(
      {
        client,
        link,
        clock,
        random: sim.random.fork(),
        log,
        nodeName: name,
        checkQuorum: () => (connected.has(name) ? Promise.resolve() : new Promise(() => undefined)),
        neighbours: () => hosts.map((host) => host.address),
      },
      AbortSignal.any([stop.signal, sim.signal]),
    );
  const writeLease = async (roles: Omit<AddressLease, "address">) => {
    const { items } = await client.list(leaseKind, { labelSelector: addressLabel });
    const lease: Lease = items[0] === undefined ? {} : editable(items[0]);
    setAddressLease(lease, { address, ...roles });
    await (items[0] === undefined ? client.create(leaseKind, lease) : client.update(leaseKind, lease));
  };
  const holders = () =>
    hosts
      .filter(({ addresses }) => addresses.held.includes(address))
      .map(({ name }) => name)
      .join();
  const waitForHolders = (expectedHolders: string, timeoutMs: number) =>
    clock.runUntil(() => holders() === expectedHolders, timeoutMs, expectedHolders);
  return { unplugged, connected, hosts, writeLease, holders, waitForHolders };
}

test("the standby takes over about a second after the holder fails, even without a Raft leader", () =>
  simulate(1, async (sim) => {
    const { unplugged, connected, writeLease, holders, waitForHolders } = startAnnouncers(sim, ["a", "b", "c"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForHolders("a", 500);
    await sim.clock.advance(10_000);
    expect(holders()).toBe("a");
    // Unplug the holder. It was also the Raft leader, so the other nodes lose the quorum for a while.
    for (const name of ["a", "b", "c"]) connected.delete(name);
    unplugged.add("a");
    await sim.clock.runUntil(() => holders().includes("b"), 1100, "the standby");
    await waitForHolders("b", 900);
    for (const name of ["b", "c"]) connected.add(name);
    await writeLease({ holder: "b", standby: "c" });
    unplugged.delete("a");
    connected.add("a");
    await sim.clock.advance(10_000);
    expect(holders()).toBe("b");
  }));

test("the holder keeps the IP during a loss of quorum if all hosts are reachable", () =>
  simulate(2, async (sim) => {
    const { connected, writeLease, holders, waitForHolders } = startAnnouncers(sim, ["a", "b", "c"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForHolders("a", 500);
    connected.clear();
    for (let round = 0; round < 50; round++) {
      await sim.clock.advance(100);
      expect(holders()).toBe("a");
    }
  }));

test("with two servers, the standby takes over without a quorum", () =>
  simulate(3, async (sim) => {
    const { unplugged, connected, writeLease, waitForHolders } = startAnnouncers(sim, ["a", "b", "outside"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForHolders("a", 500);
    connected.clear();
    unplugged.add("a");
    await waitForHolders("b", 2500);
    // When "a" returns, quorum is restored. The Lease still names "a" as the holder, so "a" takes the IP back.
    unplugged.delete("a");
    connected.add("a").add("b");
    await waitForHolders("a", 1500);
  }));

test("a planned handover leaves no gap, and a shutdown releases only IPs with a standby", () =>
  simulate(4, async (sim) => {
    const { hosts, writeLease, waitForHolders } = startAnnouncers(sim, ["a", "b"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForHolders("a", 500);
    await writeLease({ holder: "b", standby: "a" });
    await waitForHolders("b", 100);
    hosts[1]?.stop.abort();
    await waitForHolders("", 100);
    await waitForHolders("a", 1200);
    // An IP without a standby stays configured after the process stops, just as the node's pods keep running.
    await writeLease({ holder: "a" });
    await sim.clock.advance(1000);
    hosts[0]?.stop.abort();
    await sim.clock.advance(1000);
    await waitForHolders("a", 0);
  }));
