import { describe, expect, test } from "bun:test";
import type { PeerNetwork } from "../../env/peer_link.ts";
import { peerLinkContract } from "../../env/peer_link_contract.ts";
import { VirtualClock } from "../clock.ts";
import { SeededRandom } from "../random.ts";
import { Trace } from "../trace.ts";
import { SimulatedNetwork } from "./network.ts";
import { SimulatedPki } from "./pki.ts";

peerLinkContract("the simulated network", async () => {
  const clock = new VirtualClock();
  const pki = new SimulatedPki(clock);
  const network = new SimulatedNetwork({ clock, random: new SeededRandom(1) });
  return {
    link: network.addHost("a").link,
    createIdentity: (name) => pki.createPeerIdentity(name),
    until: (condition, what) => clock.runUntil(condition, 15_000, what),
    complete: (promise) => clock.complete(promise, 15_000),
  };
});

/** Starts three hosts that send each other a numbered frame every 10 ms, and record what arrives. */
async function startThreeHosts(seed: number) {
  const clock = new VirtualClock();
  const trace = new Trace(clock);
  const network = new SimulatedNetwork({ clock, random: new SeededRandom(seed), note: (text) => trace.note(text) });
  const pki = new SimulatedPki(clock);
  const names = ["n1", "n2", "n3"] as const;
  type Name = (typeof names)[number];
  const identities = new Map<Name, Awaited<ReturnType<SimulatedPki["createPeerIdentity"]>>>();
  for (const name of names) identities.set(name, await pki.createPeerIdentity(name));
  const nameOf = new Map([...identities].map(([name, { publicKeySha256 }]) => [publicKeySha256, name]));
  const keyOf = (name: Name) => identities.get(name)?.publicKeySha256 ?? "";
  const address = (name: Name) => `192.0.2.${name.slice(1)}`;
  const hosts = new Map(names.map((name) => [name, network.addHost(name, address(name))]));
  const running = new Map<Name, PeerNetwork>();
  /**
   * The events that each host has seen from each peer. The key "n1>n2" holds what n2 saw from n1: the numbers of
   * received frames, "found" (connected) and "lost" (disconnected).
   */
  const eventsByDirection = new Map<string, (number | "lost" | "found")[]>();
  const getOrCreateEvents = (from: string, to: Name): (number | "lost" | "found")[] => {
    const pair = `${nameOf.get(from)}>${to}`;
    const list = eventsByDirection.get(pair) ?? [];
    eventsByDirection.set(pair, list);
    return list;
  };
  const start = async (name: Name) => {
    const identity = identities.get(name);
    const host = hosts.get(name);
    if (identity === undefined || host === undefined) throw new Error("no such machine");
    const peers = await host.link.open(
      { listen: { address: "0.0.0.0", port: 2380 }, identity, clusterId: () => 1n },
      {
        admits: (key) => nameOf.has(key),
        received(from, frame) {
          getOrCreateEvents(from, name).push(new DataView(frame.buffer).getUint32(0));
          trace.note(`${name} got ${frame.join(".")}`);
        },
        connected: (key) => getOrCreateEvents(key, name).push("found"),
        disconnected: (key) => getOrCreateEvents(key, name).push("lost"),
      },
    );
    peers.setPeers(names.map((other) => ({ publicKey: keyOf(other), addresses: [`${address(other)}:2380`] })));
    running.set(name, peers);
  };
  for (const name of names) await start(name);
  let frameNumber = 0;
  const tick = () => {
    const frame = new Uint8Array(4);
    new DataView(frame.buffer).setUint32(0, ++frameNumber);
    for (const peers of running.values()) for (const name of names) peers.send(keyOf(name), frame);
    clock.schedule(10, tick);
  };
  tick();
  await clock.advance(1000);
  const connected = (from: Name, to: Name) =>
    running
      .get(from)
      ?.status()
      .some(({ publicKey, connected }) => publicKey === keyOf(to) && connected) ?? false;
  return {
    clock,
    trace,
    network,
    hosts,
    start,
    running,
    eventsFor: (pair: string) => eventsByDirection.get(pair) ?? [],
    receivedFrameNumbers: (pair: string) =>
      (eventsByDirection.get(pair) ?? []).filter((entry) => typeof entry === "number"),
    sentCount: () => frameNumber,
    connected,
    allConnected: () => names.every((one) => names.every((other) => one === other || connected(one, other))),
  };
}

const isIncreasing = (numbers: readonly number[]) =>
  numbers.every((number, at) => at === 0 || number > (numbers[at - 1] ?? 0));
const numbersAfterGaps = (numbers: readonly number[]) =>
  numbers.filter((number, at) => at > 0 && number !== (numbers[at - 1] ?? 0) + 1);

describe("the simulated network", () => {
  test("is deterministic for a seed, including its faults", async () => {
    const run = async (seed: number) => {
      const { clock, network, hosts, start, trace } = await startThreeHosts(seed);
      network.frameFaults = { drop: 0.01, duplicate: 0.02, reorder: 0.1 };
      network.partition(["n1"], ["n2", "n3"]);
      await clock.advance(4000);
      network.heal();
      hosts.get("n2")?.kill();
      await start("n2");
      network.pause("n3");
      await clock.advance(1000);
      network.resume("n3");
      await clock.advance(3000);
      return trace.hash();
    };
    expect(await run(5)).toBe(await run(5));
    expect(await run(5)).not.toBe(await run(6));
  });

  test("a short partition delays frames but loses none", async () => {
    const { clock, network, eventsFor, allConnected, sentCount } = await startThreeHosts(1);
    network.partition(["n1"], ["n2", "n3"]);
    const before = eventsFor("n1>n2").length;
    await clock.advance(1500);
    expect(eventsFor("n1>n2").length).toBeLessThanOrEqual(before + 1);
    expect(allConnected()).toBe(true);
    network.heal();
    await clock.advance(1000);
    for (const pair of ["n1>n2", "n2>n1", "n1>n3", "n3>n1", "n2>n3"]) {
      const [found, ...numbers] = eventsFor(pair);
      expect(found).toBe("found");
      expect(numbersAfterGaps(numbers.map(Number))).toEqual([]);
      expect(numbers.at(-1)).toBeGreaterThanOrEqual(sentCount() - 1);
    }
  });

  test("a long partition closes connections, which reopen after it heals", async () => {
    const { clock, network, eventsFor, receivedFrameNumbers, connected, allConnected } = await startThreeHosts(2);
    network.partition(["n1"], ["n2", "n3"]);
    await clock.advance(3000);
    expect([connected("n1", "n2"), connected("n2", "n1"), connected("n2", "n3")]).toEqual([false, false, true]);
    await clock.advance(5000);
    network.heal();
    await clock.runUntil(allConnected, 2000, "the connections");
    await clock.advance(100);
    expect(eventsFor("n1>n2").filter((entry) => typeof entry !== "number")).toEqual(["found", "lost", "found"]);
    expect(isIncreasing(receivedFrameNumbers("n1>n2"))).toBe(true);
    expect(numbersAfterGaps(receivedFrameNumbers("n1>n2")).length).toBe(1);
    expect(numbersAfterGaps(receivedFrameNumbers("n2>n3"))).toEqual([]);
  });

  test("a one-way partition blocks that direction, and then closes the connection on both sides", async () => {
    const { clock, network, eventsFor, connected } = await startThreeHosts(3);
    network.blockOneWay("n1", "n2");
    const before = { n1ToN2: eventsFor("n1>n2").length, n2ToN1: eventsFor("n2>n1").length };
    await clock.advance(1500);
    expect(eventsFor("n1>n2").length).toBeLessThanOrEqual(before.n1ToN2 + 1);
    expect(eventsFor("n2>n1").length).toBeGreaterThan(before.n2ToN1 + 140);
    await clock.advance(1600);
    expect([connected("n1", "n2"), connected("n2", "n1"), connected("n1", "n3")]).toEqual([false, false, true]);
  });

  test("a killed process is detected immediately, but a power failure only after a timeout", async () => {
    const killed = await startThreeHosts(4);
    killed.hosts.get("n2")?.kill();
    await killed.clock.advance(2);
    expect(killed.eventsFor("n2>n1").at(-1)).toBe("lost");

    const poweredOff = await startThreeHosts(4);
    poweredOff.hosts.get("n2")?.cutPower();
    const before = poweredOff.eventsFor("n2>n1").length;
    await poweredOff.clock.advance(1900);
    expect(poweredOff.eventsFor("n2>n1").length).toBe(before);
    expect(poweredOff.connected("n1", "n2")).toBe(true);
    await poweredOff.clock.advance(1100);
    expect(poweredOff.eventsFor("n2>n1").slice(before)).toEqual(["lost"]);
  });

  test("a killed process receives nothing, and reconnects when it restarts", async () => {
    const { clock, hosts, start, running, eventsFor, allConnected } = await startThreeHosts(5);
    hosts.get("n2")?.kill();
    running.delete("n2");
    await clock.advance(1000);
    const countWhileDead = eventsFor("n1>n2").length;
    await clock.advance(500);
    expect(eventsFor("n1>n2").length).toBe(countWhileDead);
    await start("n2");
    await clock.runUntil(allConnected, 2000, "the connections");
  });

  test("a host that restarts before its peers time out replaces its old connection", async () => {
    const { clock, hosts, start, eventsFor, allConnected } = await startThreeHosts(6);
    hosts.get("n2")?.cutPower();
    await start("n2");
    await clock.advance(200);
    expect(allConnected()).toBe(true);
    expect(eventsFor("n2>n1").filter((entry) => typeof entry !== "number")).toEqual(["found", "lost", "found"]);
  });

  test("frames sent to a paused host arrive when it resumes", async () => {
    const { clock, network, eventsFor, receivedFrameNumbers, allConnected } = await startThreeHosts(7);
    network.pause("n3");
    const before = eventsFor("n1>n3").length;
    await clock.advance(1500);
    expect(eventsFor("n1>n3").length).toBe(before);
    network.resume("n3");
    await clock.advance(500);
    expect(allConnected()).toBe(true);
    expect(numbersAfterGaps(receivedFrameNumbers("n1>n3"))).toEqual([]);
    expect(eventsFor("n1>n3").length).toBeGreaterThan(before + 150);
  });

  test("a host whose address changed reconnects by dialling its peers", async () => {
    const { clock, network, hosts, eventsFor, allConnected } = await startThreeHosts(8);
    network.partition(["n2"], ["n1", "n3"]);
    await clock.advance(4000);
    for (const host of hosts.values()) if (host.name === "n2") host.addresses = ["198.51.100.2"];
    network.heal();
    await clock.runUntil(allConnected, 2000, "the connections");
    expect(eventsFor("n2>n1").filter((entry) => typeof entry !== "number")).toEqual(["found", "lost", "found"]);
  });

  test("frames are dropped, duplicated and reordered only if frameFaults is set", async () => {
    const { clock, network, receivedFrameNumbers } = await startThreeHosts(9);
    await clock.advance(2000);
    expect(numbersAfterGaps(receivedFrameNumbers("n1>n2"))).toEqual([]);
    network.frameFaults = { drop: 0.1, duplicate: 0, reorder: 0 };
    await clock.advance(5000);
    expect(isIncreasing(receivedFrameNumbers("n1>n2"))).toBe(true);
    expect(numbersAfterGaps(receivedFrameNumbers("n1>n2")).length).toBeGreaterThan(10);
    network.frameFaults = { drop: 0, duplicate: 0.1, reorder: 0.1 };
    await clock.advance(5000);
    expect(isIncreasing(receivedFrameNumbers("n1>n2"))).toBe(false);
    expect(new Set(receivedFrameNumbers("n1>n2")).size).toBeLessThan(receivedFrameNumbers("n1>n2").length);
  });
});
