import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { type AddressLease, addressLabel, setAddressLease } from "../../kinds/coordination/address_lease.ts";
import { type Lease, leaseKind } from "../../kinds/coordination/lease.ts";
import { editable } from "../../kinds/kind.ts";
import { SimAddresses } from "../../sim/devices/load_balancer_addresses.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";
import { type AnnouncerState, mayHold, runAddressAnnouncer } from "./announcer.ts";

const address = "192.0.2.100";

test("who may hold an address that others could have", () => {
  const calm: AnnouncerState = {
    role: "holder",
    isHolding: true,
    isConnected: true,
    isOnNetwork: true,
    silentMs: 5000,
  };
  const may = (change: Partial<AnnouncerState>) => mayHold({ ...calm, ...change });
  expect(may({ isHolding: false, silentMs: 0 })).toBe(true);
  // Without a quorum, the holder keeps an IP that no other host responds for, provided that it is still on the network.
  expect(may({ isConnected: false })).toBe(true);
  expect(may({ isConnected: false, silentMs: 0 })).toBe(false);
  expect(may({ isConnected: false, isOnNetwork: false })).toBe(false);
  // The standby takes an IP after 800 ms without a response, and releases it if another host responds.
  const standby = { role: "standby", isHolding: false } as const;
  expect([600, 800].map((silentMs) => may({ ...standby, silentMs }))).toEqual([false, true]);
  expect(may({ role: "standby", silentMs: 0 })).toBe(false);
  expect(may({ ...standby, isConnected: false, isOnNetwork: false })).toBe(false);
});

/**
 * Runs an announcer for each host on one network. Hosts in `connected` reach a quorum, and hosts in `unplugged` are off
 * the network.
 */
function fleet(sim: Simulation, names: readonly string[]) {
  const { clock, log } = sim;
  const client = new Client(new FakeApi(clock, sim.random.fork()));
  const away = new Set<string>();
  const machines = names.map((name, at) => {
    const stop = new AbortController();
    const addresses = new SimAddresses(() =>
      away.has(name) ? [] : machines.filter((other) => other.name !== name && !away.has(other.name)),
    );
    return { name, address: `192.0.2.${11 + at}`, addresses, stop };
  });
  const connected = new Set(names);
  for (const { name, addresses: link, stop } of machines)
    runAddressAnnouncer(
      {
        client,
        link,
        clock,
        random: sim.random.fork(),
        log,
        nodeName: name,
        askCluster: () => (connected.has(name) ? Promise.resolve() : new Promise(() => undefined)),
        neighbours: () => machines.map((one) => one.address),
      },
      AbortSignal.any([stop.signal, sim.signal]),
    );
  const post = async (wanted: Omit<AddressLease, "address">) => {
    const { items } = await client.list(leaseKind, { labelSelector: addressLabel });
    const lease: Lease = items[0] === undefined ? {} : editable(items[0]);
    setAddressLease(lease, { address, ...wanted });
    await (items[0] === undefined ? client.create(leaseKind, lease) : client.update(leaseKind, lease));
  };
  const holders = () =>
    machines
      .filter(({ addresses }) => addresses.held.includes(address))
      .map(({ name }) => name)
      .join();
  const become = (wanted: string, limitMs: number) => clock.runUntil(() => holders() === wanted, limitMs, wanted);
  return { away, connected, machines, post, holders, become };
}

test("the holder's end is noticed by its stand-by within a second, whatever the leader does", () =>
  simulate(1, async (sim) => {
    const { away, connected, post, holders, become } = fleet(sim, ["a", "b", "c"]);
    await post({ holder: "a", standby: "b" });
    await become("a", 500);
    await sim.clock.advance(10_000);
    expect(holders()).toBe("a");
    // Unplug the holder. It was also the Raft leader, so the other nodes lose the quorum for a while.
    for (const name of ["a", "b", "c"]) connected.delete(name);
    away.add("a");
    await sim.clock.runUntil(() => holders().includes("b"), 1100, "the stand-by");
    await become("b", 900);
    for (const name of ["b", "c"]) connected.add(name);
    await post({ holder: "b", standby: "c" });
    away.delete("a");
    connected.add("a");
    await sim.clock.advance(10_000);
    expect(holders()).toBe("b");
  }));

test("a cluster without a leader changes nothing as long as its machines are there", () =>
  simulate(2, async (sim) => {
    const { connected, post, holders, become } = fleet(sim, ["a", "b", "c"]);
    await post({ holder: "a", standby: "b" });
    await become("a", 500);
    connected.clear();
    for (let round = 0; round < 50; round++) {
      await sim.clock.advance(100);
      expect(holders()).toBe("a");
    }
  }));

test("of two servers each takes over from the other, without a majority", () =>
  simulate(3, async (sim) => {
    const { away, connected, post, become } = fleet(sim, ["a", "b", "outside"]);
    await post({ holder: "a", standby: "b" });
    await become("a", 500);
    connected.clear();
    away.add("a");
    await become("b", 2500);
    // The quorum returns with the first node, so the last Lease applies again.
    away.delete("a");
    connected.add("a").add("b");
    await become("a", 1500);
  }));

test("a planned change leaves no gap, and a clean end gives up at once what another may have", () =>
  simulate(4, async (sim) => {
    const { machines, post, become } = fleet(sim, ["a", "b"]);
    await post({ holder: "a", standby: "b" });
    await become("a", 500);
    await post({ holder: "b", standby: "a" });
    await become("b", 100);
    machines[1]?.stop.abort();
    await become("", 100);
    await become("a", 1200);
    // An IP without a standby outlives the process, as pods do.
    await post({ holder: "a" });
    await sim.clock.advance(1000);
    machines[0]?.stop.abort();
    await sim.clock.advance(1000);
    await become("a", 0);
  }));
