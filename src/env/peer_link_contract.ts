/**
 * The contract tests for PeerLink, which carries frames between cluster members. They run against real sockets
 * (env/real/peer/link.test.ts) and against the simulated network.
 */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { maxFrameBytes, maxQueuedBytes, type PeerLink, type PeerNetwork } from "./peer_link.ts";
import type { PeerIdentity } from "./pki.ts";

export interface PeerLinkUnderTest {
  readonly link: PeerLink;
  createIdentity(name: string): Promise<PeerIdentity>;
  /**
   * Waits until `condition` holds. Throws if that takes more than 15 seconds on the link's clock, which may be
   * simulated.
   */
  until(condition: () => boolean, description: string): Promise<void>;
  /** Waits for a promise, advancing the link's clock if it is simulated. */
  complete<T>(promise: Promise<T>): Promise<T>;
}

const numberedFrame = (number: number, length = 8) => {
  const frame = new Uint8Array(length);
  new DataView(frame.buffer).setUint32(0, number);
  return frame;
};
const numberOf = (frame: Uint8Array | undefined) =>
  frame === undefined ? undefined : new DataView(frame.buffer, frame.byteOffset).getUint32(0);

/** A cluster member that records the events and frames that its handler receives. */
class TestPeer {
  readonly identity: PeerIdentity;
  readonly admitted = new Set<string>();
  readonly events: string[] = [];
  readonly frames: Uint8Array[] = [];
  clusterId: bigint | undefined = 7n;
  build = "0.0.7";
  refusedBuild = "0.0.1";
  readonly refusedKeys = new Set<string>();
  readonly #fixture: PeerLinkUnderTest;
  #network: PeerNetwork | undefined;

  constructor(fixture: PeerLinkUnderTest, identity: PeerIdentity) {
    this.#fixture = fixture;
    this.identity = identity;
  }

  get key(): string {
    return this.identity.publicKeySha256;
  }

  get address(): string {
    return `127.0.0.1:${this.network.port}`;
  }

  get network(): PeerNetwork {
    if (this.#network === undefined) throw new Error("The peer's network is not open");
    return this.#network;
  }

  async open(listens = true, port = 0): Promise<void> {
    this.events.length = 0;
    const opening = this.#fixture.link.open(
      {
        listen: listens ? { address: "127.0.0.1", port } : undefined,
        identity: this.identity,
        clusterId: () => this.clusterId,
        build: this.build,
      },
      {
        admits: (key) => this.admitted.has(key),
        refusesProcess: (key, { build }) => {
          if (build !== this.refusedBuild) return undefined;
          this.refusedKeys.add(key);
          return "too old";
        },
        received: (_from, frame) => void this.frames.push(frame),
        connected: () => void this.events.push("connected"),
        disconnected: () => void this.events.push("disconnected"),
      },
    );
    this.#network = await this.#fixture.complete(opening);
  }

  admit(...others: readonly TestPeer[]): this {
    for (const { key } of others) this.admitted.add(key);
    return this;
  }

  dial(other: TestPeer, ...addresses: readonly string[]): void {
    this.network.setPeers([{ publicKey: other.key, addresses }]);
  }

  isConnectedTo(other: TestPeer): boolean {
    return this.network.status().some(({ publicKey, connected }) => publicKey === other.key && connected);
  }

  async close(): Promise<void> {
    const closing = this.#network?.close();
    if (closing !== undefined) await this.#fixture.complete(closing);
  }
}

export function peerLinkContract(name: string, createFixture: () => Promise<PeerLinkUnderTest>): void {
  describe(`${name} meets the PeerLink contract`, () => {
    let fixture: PeerLinkUnderTest;
    let peers: TestPeer[];
    let a: TestPeer;
    let b: TestPeer;

    const newPeer = async (name: string) => {
      const peer = new TestPeer(fixture, await fixture.createIdentity(name));
      peers.push(peer);
      return peer;
    };
    const waitUntilConnected = (...all: readonly TestPeer[]) =>
      fixture.until(() => all.every(({ events }) => events.at(-1) === "connected"), "the connections");
    /** Connects `a` and `b`. Both listen and admit each other, and `a` dials. */
    const connect = async () => {
      await a.admit(b).open();
      await b.admit(a).open();
      a.dial(b, b.address);
      await waitUntilConnected(a, b);
    };

    beforeEach(async () => {
      fixture = await createFixture();
      peers = [];
      [a, b] = [await newPeer("a"), await newPeer("b")];
    });
    afterEach(async () => {
      for (const peer of peers) await peer.close();
    });

    test("frames arrive intact and in order, in both directions over one connection", async () => {
      await connect();
      for (let number = 0; number < 1000; number++) {
        expect(a.network.send(b.key, numberedFrame(number, 8 + (number % 3000)))).toBe(true);
        expect(b.network.send(a.key, numberedFrame(number, 8))).toBe(true);
      }
      await fixture.until(() => a.frames.length === 1000 && b.frames.length === 1000, "the frames");
      expect(b.frames.map(numberOf)).toEqual(Array.from({ length: 1000 }, (_, number) => number));
      expect(b.frames.map(({ length }) => length)).toEqual(
        Array.from({ length: 1000 }, (_, number) => 8 + (number % 3000)),
      );
      expect(a.frames.map(numberOf)).toEqual(Array.from({ length: 1000 }, (_, number) => number));
      expect([a.events, b.events]).toEqual([["connected"], ["connected"]]);
      expect([a.network.queuedBytes(b.key), b.network.queuedBytes(a.key)]).toEqual([0, 0]);
    });

    test("empty and maximum-size frames are delivered, and a larger frame throws", async () => {
      await connect();
      a.network.send(b.key, new Uint8Array(0));
      a.network.send(b.key, new Uint8Array(maxFrameBytes).fill(7));
      await fixture.until(() => b.frames.length === 2, "the frames");
      expect(b.frames.map(({ length }) => length)).toEqual([0, maxFrameBytes]);
      expect(b.frames[1]?.every((byte) => byte === 7)).toBe(true);
      expect(() => a.network.send(b.key, new Uint8Array(maxFrameBytes + 1))).toThrow(RangeError);
    });

    test("the sender may reuse its buffer as soon as send returns", async () => {
      await connect();
      const frame = numberedFrame(1);
      a.network.send(b.key, frame);
      frame.fill(0xff);
      await fixture.until(() => b.frames.length === 1, "the frame");
      expect(numberOf(b.frames[0])).toBe(1);
    });

    test("frames beyond the queue limit are rejected, and accepted frames arrive", async () => {
      await connect();
      const frame = new Uint8Array(1 << 20);
      let accepted = 0;
      while (a.network.send(b.key, numberedFrame(accepted, frame.length))) {
        accepted++;
        if (accepted > 100) throw new Error("nothing bounds the queue");
      }
      expect(accepted).toBeGreaterThanOrEqual(maxQueuedBytes / frame.length - 1);
      expect(a.network.queuedBytes(b.key)).toBeLessThanOrEqual(maxQueuedBytes);
      await fixture.until(() => b.frames.length === accepted, "the frames");
      expect(b.frames.map(numberOf)).toEqual(Array.from({ length: accepted }, (_, number) => number));
      expect(a.network.send(b.key, frame)).toBe(true);
    });

    test("nothing is sent to a peer that is not connected", async () => {
      await a.admit(b).open();
      expect(a.network.send(b.key, numberedFrame(1))).toBe(false);
      a.dial(b, "127.0.0.1:1");
      expect(a.network.send(b.key, numberedFrame(1))).toBe(false);
      expect(a.network.queuedBytes(b.key)).toBe(0);
      expect(a.network.status()).toMatchObject([{ publicKey: b.key, connected: false, address: undefined }]);
    });

    test("a member that only dials receives frames over its outgoing connection", async () => {
      await a.admit(b).open(false);
      await b.admit(a).open();
      expect(a.network.port).toBe(0);
      b.dial(a);
      a.dial(b, b.address);
      await waitUntilConnected(a, b);
      b.network.send(a.key, numberedFrame(5));
      await fixture.until(() => a.frames.length === 1, "the frame");
      expect(numberOf(a.frames[0])).toBe(5);
    });

    test("simultaneous dials result in one connection, and no frame is lost or duplicated", async () => {
      await a.admit(b).open();
      await b.admit(a).open();
      a.dial(b, b.address);
      b.dial(a, a.address);
      const sent = { a: 0, b: 0 };
      await fixture.until(() => {
        if (a.network.send(b.key, numberedFrame(sent.a))) sent.a++;
        if (b.network.send(a.key, numberedFrame(sent.b))) sent.b++;
        return sent.a >= 200 && sent.b >= 200;
      }, "sending");
      await fixture.until(() => a.frames.length === sent.b && b.frames.length === sent.a, "the frames");
      expect(a.frames.map(numberOf)).toEqual(Array.from({ length: sent.b }, (_, number) => number));
      expect(b.frames.map(numberOf)).toEqual(Array.from({ length: sent.a }, (_, number) => number));
      expect([a.events, b.events]).toEqual([["connected"], ["connected"]]);
    });

    test("a peer is rejected until it is admitted, and then connects", async () => {
      const c = await newPeer("c");
      await a.admit(b, c).open();
      await b.open();
      await c.admit(a).open();
      a.network.setPeers([
        { publicKey: b.key, addresses: [b.address] },
        { publicKey: c.key, addresses: [c.address] },
      ]);
      await waitUntilConnected(c);
      expect(a.isConnectedTo(b)).toBe(false);
      expect(b.events).toEqual([]);
      const rejectingPeers = () =>
        a.network.status().flatMap(({ publicKey, deniedAdmission }) => (deniedAdmission ? [publicKey] : []));
      await fixture.until(() => rejectingPeers().length > 0, "the refusal");
      expect(rejectingPeers()).toEqual([b.key]);
      b.admit(a);
      await waitUntilConnected(b);
      await fixture.until(() => a.isConnectedTo(b), "the connection");
      expect(rejectingPeers()).toEqual([]);
    });

    test("a connection is closed when the peer's key is no longer admitted", async () => {
      await connect();
      a.admitted.delete(b.key);
      b.network.send(a.key, numberedFrame(1));
      a.network.setPeers([]);
      expect(a.network.send(b.key, numberedFrame(1))).toBe(false);
      expect(a.events).toEqual(["connected"]);
      await fixture.until(() => a.events.length > 1 && b.events.length > 1, "the end of the connection");
      expect([a.events, b.events]).toEqual([
        ["connected", "disconnected"],
        ["connected", "disconnected"],
      ]);
      expect(a.frames).toEqual([]);
    });

    test("changing the peer list does not affect an open connection", async () => {
      const c = await newPeer("c");
      await connect();
      await c.admit(a).open();
      a.admit(c).network.setPeers([
        { publicKey: c.key, addresses: [c.address] },
        { publicKey: a.key, addresses: [a.address] },
      ]);
      await waitUntilConnected(c);
      b.network.send(a.key, numberedFrame(3));
      await fixture.until(() => a.frames.length === 1, "the frame");
      expect(b.events).toEqual(["connected"]);
      const peerStates = a.network.status().map(({ publicKey, connected }) => [publicKey, connected]);
      expect(peerStates).toEqual([b.key, c.key].sort().map((key) => [key, true]));
    });

    test("a member of another cluster is rejected, and a member without a cluster ID is accepted", async () => {
      const c = await newPeer("c");
      await a.admit(b, c).open();
      b.clusterId = 8n;
      await b.admit(a).open();
      c.clusterId = undefined;
      await c.admit(a).open();
      b.dial(a, a.address);
      c.dial(a, a.address);
      await waitUntilConnected(a, c);
      expect([b.events, a.events]).toEqual([[], ["connected"]]);
      b.clusterId = 7n;
      await waitUntilConnected(b);
    });

    test("a peer whose version is refused is not told that it was removed, and connects once it is upgraded", async () => {
      const c = await newPeer("c");
      b.build = "0.0.1";
      await a.admit(b, c).open();
      await b.admit(a).open();
      await c.admit(a).open();
      b.dial(a, a.address);
      c.dial(a, a.address);
      await waitUntilConnected(a, c);
      await fixture.until(() => a.refusedKeys.has(b.key), "the refusal");
      expect(a.events).toEqual(["connected"]);
      expect(b.network.status()).toMatchObject([{ deniedAdmission: false }]);
      await b.close();
      b.build = "0.0.6";
      await b.open();
      b.dial(a, a.address);
      await fixture.until(() => a.isConnectedTo(b), "the connection");

      a.refusedBuild = "0.0.6";
      a.network.setPeers([]);
      await fixture.until(() => a.events.includes("disconnected"), "the end of the connection");
      expect([a.isConnectedTo(b), a.isConnectedTo(c)]).toEqual([false, true]);
    });

    test("a dial fails if the peer at the address does not have the expected key", async () => {
      const c = await newPeer("c");
      await a.admit(b, c).open();
      await b.admit(a).open();
      await c.admit(a).open();
      a.network.setPeers([
        { publicKey: b.key, addresses: [c.address] },
        { publicKey: c.key, addresses: [] },
      ]);
      c.dial(a, a.address);
      await waitUntilConnected(a, c);
      expect(a.isConnectedTo(b)).toBe(false);
      a.network.send(c.key, numberedFrame(2));
      await fixture.until(() => c.frames.length === 1, "the frame");
      expect(b.events).toEqual([]);
      expect(a.events).toEqual(["connected"]);
    });

    test("the next address is tried if an address is unreachable", async () => {
      await a.admit(b).open();
      await b.admit(a).open();
      a.dial(b, "127.0.0.1:1", "127.0.0.1:2", b.address);
      await waitUntilConnected(a, b);
      expect(a.network.status()).toMatchObject([{ connected: true, address: b.address, build: "0.0.7" }]);
    });

    test("a peer that closes is reported as disconnected, and reconnects from a new address", async () => {
      await connect();
      b.network.send(a.key, numberedFrame(1));
      await b.close();
      await fixture.until(() => a.events.length === 2, "the end of the connection");
      expect(a.frames.map(numberOf)).toEqual([1]);
      await b.open();
      b.dial(a, a.address);
      await waitUntilConnected(a, b);
      b.network.send(a.key, numberedFrame(2));
      await fixture.until(() => a.frames.length === 2, "the frame");
      expect(a.events).toEqual(["connected", "disconnected", "connected"]);
    });

    test("a peer that restarts at the same address is redialled", async () => {
      await connect();
      const { port } = b.network;
      await b.close();
      await fixture.until(() => a.events.length === 2, "the end of the connection");
      await b.open(true, port);
      await waitUntilConnected(a, b);
      expect(a.network.send(b.key, numberedFrame(9))).toBe(true);
      await fixture.until(() => b.frames.length === 1, "the frame");
    });

    test("a closed link reports no events, sends nothing and releases its port", async () => {
      await connect();
      const closedNetwork = a.network;
      await a.close();
      expect(closedNetwork.send(b.key, numberedFrame(1))).toBe(false);
      closedNetwork.setPeers([{ publicKey: b.key, addresses: [b.address] }]);
      await fixture.until(() => b.events.length === 2, "the end of the connection");
      expect(a.events).toEqual(["connected"]);
      await a.open(true, closedNetwork.port);
      let failure = "it opened";
      try {
        await b.open(true, closedNetwork.port);
      } catch (error) {
        failure = String(error);
      }
      expect(failure).toContain(`Cannot listen on 127.0.0.1:${closedNetwork.port}`);
    });
  });
}
