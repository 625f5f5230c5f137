import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { type Lease, leaseKind } from "../../kinds/coordination/lease.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { SimAddresses } from "../../sim/devices/load_balancer_addresses.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";
import { type AddressLease, addressLabel, setAddressLease } from "../../wherry_api/networking/address_lease.ts";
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
  // The standby takes the IP once no host has sent an ARP reply for it for 800 ms. It releases the IP if another host
  // replies.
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
  const hostsWithQuorum = new Set(names);
  for (const { name, addresses: addressManager, stop } of hosts)
    runAddressAnnouncer(
      {
        client,
        addressManager,
        clock,
        random: sim.random.fork(),
        log,
        nodeName: name,
        checkQuorum: () => (hostsWithQuorum.has(name) ? Promise.resolve() : new Promise(() => undefined)),
        neighbours: () => hosts.map((host) => host.address),
      },
      AbortSignal.any([stop.signal, sim.signal]),
    );
  const writeLease = async (roles: Omit<AddressLease, "address">) => {
    const { items } = await client.list(leaseKind, { labelSelector: addressLabel });
    const lease: Lease = items[0] === undefined ? {} : mutableCopy(items[0]);
    setAddressLease(lease, { address, ...roles });
    await (items[0] === undefined ? client.create(leaseKind, lease) : client.update(leaseKind, lease));
  };
  const hostsWithIp = () =>
    hosts
      .filter(({ addresses }) => addresses.held.includes(address))
      .map(({ name }) => name)
      .join();
  const waitForIpOn = (expectedHosts: string, timeoutMs: number) =>
    clock.runUntil(() => hostsWithIp() === expectedHosts, timeoutMs, expectedHosts);
  return { unplugged, hostsWithQuorum, hosts, writeLease, hostsWithIp, waitForIpOn };
}

test("the standby takes over about a second after the holder fails, even without a Raft leader", () =>
  simulate(1, async (sim) => {
    const { unplugged, hostsWithQuorum, writeLease, hostsWithIp, waitForIpOn } = startAnnouncers(sim, ["a", "b", "c"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForIpOn("a", 500);
    await sim.clock.advance(10_000);
    expect(hostsWithIp()).toBe("a");
    // Unplug the holder. It was also the Raft leader, so the other nodes lose the quorum for a while.
    for (const name of ["a", "b", "c"]) hostsWithQuorum.delete(name);
    unplugged.add("a");
    await sim.clock.runUntil(() => hostsWithIp().includes("b"), 1100, "the standby");
    await waitForIpOn("b", 900);
    for (const name of ["b", "c"]) hostsWithQuorum.add(name);
    await writeLease({ holder: "b", standby: "c" });
    unplugged.delete("a");
    hostsWithQuorum.add("a");
    await sim.clock.advance(10_000);
    expect(hostsWithIp()).toBe("b");
  }));

test("the holder keeps the IP during a loss of quorum if all hosts are reachable", () =>
  simulate(2, async (sim) => {
    const { hostsWithQuorum, writeLease, hostsWithIp, waitForIpOn } = startAnnouncers(sim, ["a", "b", "c"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForIpOn("a", 500);
    hostsWithQuorum.clear();
    for (let round = 0; round < 50; round++) {
      await sim.clock.advance(100);
      expect(hostsWithIp()).toBe("a");
    }
  }));

test("with two servers, the standby takes over without a quorum", () =>
  simulate(3, async (sim) => {
    const { unplugged, hostsWithQuorum, writeLease, waitForIpOn } = startAnnouncers(sim, ["a", "b", "outside"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForIpOn("a", 500);
    hostsWithQuorum.clear();
    unplugged.add("a");
    await waitForIpOn("b", 2500);
    // When "a" returns, quorum is restored. The Lease still names "a" as the holder, so "a" takes the IP back.
    unplugged.delete("a");
    hostsWithQuorum.add("a").add("b");
    await waitForIpOn("a", 1500);
  }));

test("a Lease change moves the IP at once, and a node that shuts down releases the IP only if a standby exists", () =>
  simulate(4, async (sim) => {
    const { hosts, writeLease, waitForIpOn } = startAnnouncers(sim, ["a", "b"]);
    await writeLease({ holder: "a", standby: "b" });
    await waitForIpOn("a", 500);
    await writeLease({ holder: "b", standby: "a" });
    await waitForIpOn("b", 100);
    hosts[1]?.stop.abort();
    await waitForIpOn("", 100);
    await waitForIpOn("a", 1200);
    // An IP without a standby stays configured after the process stops, just as the node's pods keep running.
    await writeLease({ holder: "a" });
    await sim.clock.advance(1000);
    hosts[0]?.stop.abort();
    await sim.clock.advance(1000);
    await waitForIpOn("a", 0);
  }));
