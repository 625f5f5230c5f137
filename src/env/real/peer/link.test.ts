import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { connect } from "node:net";
import type { Clock } from "../../clock.ts";
import { maxQueuedBytes } from "../../peer_link.ts";
import { peerLinkContract } from "../../peer_link_contract.ts";
import type { KeyPair, PeerIdentity } from "../../pki.ts";
import { realClock } from "../clock.ts";
import { createLog } from "../log.ts";
import { realPki } from "../pki/pki.ts";
import { realRandom } from "../random.ts";
import { fastClock, pki, until } from "../real.test_support.ts";
import { tickMs } from "./connection.ts";
import { encodeHello, encodeMessage, messageTypes, protocolVersion } from "./frames.ts";
import {
  canForgeKeys,
  InterruptibleProxy,
  manualHeartbeatClock,
  openNode,
  rawPeer,
  startForger,
  type TestNode,
  twoIdentities,
  wasForgerRejected,
} from "./link.test_support.ts";
import { realPeerLink } from "./link.ts";

setDefaultTimeout(20_000);

peerLinkContract("the real link", async () => ({
  link: realPeerLink({
    clock: realClock,
    random: realRandom,
    log: createLog({ level: "error", format: "text", clock: realClock, write: (line) => console.error(line) }),
  }),
  createIdentity: (name) => pki.createPeerIdentity(name),
  until,
  complete: (promise) => promise,
}));

describe("the real link", () => {
  // Two peers may have several connections. The peer with the lower public key (the decider) chooses which connection
  // to use, and the other peer (the follower) accepts that choice.
  let deciderIdentity: PeerIdentity;
  let followerIdentity: PeerIdentity;
  const closers: (() => unknown)[] = [];

  beforeEach(async () => {
    [deciderIdentity, followerIdentity] = await twoIdentities();
  });
  afterEach(async () => {
    for (const close of closers.splice(0).reverse()) await close();
  });

  const open = async (
    identity: KeyPair & { publicKeySha256?: string },
    admittedKeys: readonly string[],
    clock?: Clock,
  ) => {
    const node = await openNode(identity, admittedKeys, { clock: clock ?? realClock });
    closers.push(() => node.network.close());
    return node;
  };
  const startProxyTo = async (node: TestNode) => {
    const proxy = await InterruptibleProxy.to(node.network.port);
    closers.push(() => proxy.close());
    return proxy;
  };
  const addressOf = (node: TestNode) => `127.0.0.1:${node.network.port}`;
  const dial = (node: TestNode, other: TestNode, address = addressOf(other)) =>
    node.network.setPeers([{ publicKey: other.key, addresses: [address] }]);
  const waitUntilConnected = (...nodes: readonly TestNode[]) =>
    until(() => nodes.every(({ events }) => events.at(-1) === "connected"), "all nodes to connect");
  /** Connects as an admitted peer and sends the hello. The test controls everything after that. */
  const connectAndSendHello = async (node: TestNode, identity: KeyPair) => {
    const raw = await rawPeer(node.network.port, identity);
    closers.push(() => raw.close());
    const hello = { version: protocolVersion, clusterId: 7n, instance: Buffer.alloc(16).toString("base64"), build: "" };
    raw.write(encodeMessage(messageTypes.hello, encodeHello(hello)));
    return raw;
  };
  /** Like `connectAndSendHello`, but waits until `node` has chosen this connection as the one to use for the peer. */
  const connectAndWaitUntilChosen = async (node: TestNode, identity: KeyPair) => {
    const raw = await connectAndSendHello(node, identity);
    await until(() => raw.messages.some(({ type }) => type === messageTypes.use), "the node to choose this connection");
    return raw;
  };

  test("the log identifies a peer by its name, or by its key if it has none", async () => {
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256]);
    const b = await open(followerIdentity, [deciderIdentity.publicKeySha256]);
    a.network.setPeers([{ publicKey: b.key, addresses: [addressOf(b)], name: "boat" }]);
    await waitUntilConnected(a, b);
    expect(a.log.filter((line) => line.includes("peer connected"))).toEqual([expect.stringContaining("peer=boat")]);
    expect(b.log.filter((line) => line.includes("peer connected"))).toEqual([expect.stringContaining(a.key)]);
  });

  test("expired and not yet valid certificates are accepted", async () => {
    const issueInYear = async (year: number) => {
      const pkiAtYear = realPki({ ...realClock, now: () => Date.UTC(year, 5) }, realRandom);
      const request = { commonName: "n", usages: ["server", "client"] as const, validDays: 1 };
      return pkiAtYear.issue(await pkiAtYear.createCa("unknown CA", 1), request);
    };
    const expired = await issueInYear(2001);
    const notYetValid = await issueInYear(2090);
    const infos = await Promise.all([expired, notYetValid].map(({ certificatePem }) => pki.inspect(certificatePem)));
    expect(infos[0]?.notAfter).toBeLessThan(realClock.now());
    expect(infos[1]?.notBefore).toBeGreaterThan(realClock.now());
    const keys = infos.map(({ publicKeySha256 }) => publicKeySha256);
    const a = await open(expired, keys);
    const b = await open(notYetValid, keys);
    dial(a, b);
    await waitUntilConnected(a, b);
    expect(a.network.send(b.key, Uint8Array.of(1))).toBe(true);
    await until(() => b.frames.length === 1, "the frame to arrive");
  });

  test.skipIf(!canForgeKeys)(
    "rejects a client or a server that presents a certificate without having its private key (needs Node.js)",
    async () => {
      const a = await open(deciderIdentity, [followerIdentity.publicKeySha256]);
      // The forger presents the follower's certificate but signs with another key. It prints "accepted" if that works.
      const forger = await startForger(followerIdentity, a.network.port);
      closers.push(() => forger.stop());
      a.network.setPeers([{ publicKey: followerIdentity.publicKeySha256, addresses: [forger.address] }]);
      await until(
        () => wasForgerRejected("client", forger) && wasForgerRejected("server", forger),
        "the forged certificate to be rejected twice",
      );
      expect(forger.output()).not.toContain("accepted");
      expect(a.events).toEqual([]);
      const member = await open(followerIdentity, [deciderIdentity.publicKeySha256]);
      dial(member, a);
      await waitUntilConnected(a, member);
    },
  );

  test('unknown peers receive only "not admitted"', async () => {
    const a = await open(deciderIdentity, []);
    for (const identity of [undefined, followerIdentity]) {
      const unknownPeer = await rawPeer(a.network.port, identity);
      await until(() => unknownPeer.isClosed, "the connection to close");
      expect(unknownPeer.messages.map(({ type, payload }) => [type, Buffer.from(payload).toString()])).toEqual([
        [messageTypes.bye, "not admitted"],
      ]);
    }
    expect(a.log.filter((line) => line.includes("rejected a peer")).length).toBe(2);
    expect(a.events).toEqual([]);
  });

  test("a member does not connect to itself", async () => {
    const a = await open(deciderIdentity, [deciderIdentity.publicKeySha256, followerIdentity.publicKeySha256]);
    a.network.setPeers([
      { publicKey: deciderIdentity.publicKeySha256, addresses: [addressOf(a)] },
      { publicKey: followerIdentity.publicKeySha256, addresses: [addressOf(a)] },
    ]);
    await until(
      () => a.log.some((line) => line.includes("the peer at this address has a different key")),
      "the wrong key to be logged",
    );
    expect(a.network.status().map(({ publicKey }) => publicKey)).toEqual([followerIdentity.publicKeySha256]);
    expect(a.events).toEqual([]);
  });

  test("invalid data closes only the connection that sent it", async () => {
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256]);
    const sendAndWaitForClose = (bytes: Uint8Array) =>
      new Promise<void>((resolve) => {
        const socket = connect(a.network.port, "127.0.0.1", () => void socket.write(bytes));
        socket.on("data", () => undefined);
        socket.on("error", () => undefined);
        socket.on("close", () => resolve());
      });
    await sendAndWaitForClose(realRandom.bytes(4000));
    await sendAndWaitForClose(Buffer.from("GET / HTTP/1.1\r\nHost: a\r\n\r\n"));

    const peerWithoutHello = await rawPeer(a.network.port, followerIdentity);
    peerWithoutHello.write(encodeMessage(messageTypes.data, new Uint8Array(10)));
    await until(() => peerWithoutHello.isClosed, "the connection to close");

    const impossibleLength = Buffer.from([0xff, 0xff, 0xff, 0xff, messageTypes.data]);
    const garbage: [string, Uint8Array][] = [
      ["an impossible length", impossibleLength],
      ["an unknown type", encodeMessage(99, new Uint8Array(3))],
      ["a second hello", encodeMessage(messageTypes.hello, new Uint8Array(3))],
      ["a use message from the follower", encodeMessage(messageTypes.use, new Uint8Array(0))],
      ["a short ping", encodeMessage(messageTypes.ping, new Uint8Array(3))],
      ["random bytes", realRandom.bytes(100_000)],
    ];
    for (const [description, bytes] of garbage) {
      const member = await connectAndWaitUntilChosen(a, followerIdentity);
      member.write(encodeMessage(messageTypes.data, Buffer.from(description)));
      member.write(bytes);
      await until(() => member.isClosed, `the connection to close after ${description}`);
    }
    expect(a.frames.map((frame) => Buffer.from(frame).toString())).toEqual(garbage.map(([description]) => description));
    const b = await open(followerIdentity, [deciderIdentity.publicKeySha256]);
    dial(b, a);
    await waitUntilConnected(a, b);
  });

  test("idle unauthenticated connections do not lock a member out", async () => {
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256]);
    let closedCount = 0;
    let connectedCount = 0;
    for (let number = 0; number < 80; number++) {
      const socket = connect(a.network.port, "127.0.0.1", () => void connectedCount++);
      socket.on("error", () => undefined);
      socket.on("data", () => undefined);
      socket.on("close", () => void closedCount++);
      closers.push(() => socket.destroy());
    }
    // At most 64 unauthenticated connections are kept, so 16 of the 80 are closed.
    await until(() => connectedCount === 80 && closedCount === 16, "the excess connections to close");
    const b = await open(followerIdentity, [deciderIdentity.publicKeySha256]);
    dial(b, a);
    await waitUntilConnected(a, b);
  });

  test("a peer with another protocol version is rejected and logged", async () => {
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256]);
    const newerPeer = await rawPeer(a.network.port, followerIdentity);
    const hello = { version: 2, clusterId: 7n, instance: "", build: "" };
    newerPeer.write(encodeMessage(messageTypes.hello, encodeHello(hello)));
    await until(() => newerPeer.isClosed, "the connection to close");
    const reason = Buffer.from(
      newerPeer.messages.find(({ type }) => type === messageTypes.bye)?.payload ?? [],
    ).toString();
    expect(reason).toBe("it uses version 2 of the peer protocol, not 1");
    expect(a.log.some((line) => line.includes("rejected a peer") && line.includes("version 2"))).toBe(true);
  });

  test("a peer that stops reading has a bounded queue and does not delay other peers", async () => {
    const other = await pki.createPeerIdentity("other");
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256, other.publicKeySha256]);
    const b = await open(other, [deciderIdentity.publicKeySha256]);
    dial(b, a);
    await waitUntilConnected(a, b);
    const stuckPeer = await connectAndWaitUntilChosen(a, followerIdentity);
    stuckPeer.pause();
    const frame = new Uint8Array(64 << 10);
    const fillQueue = () => {
      while (a.network.send(followerIdentity.publicKeySha256, frame)) {
        // Fill the queue.
      }
    };
    // The kernel's buffers fill first.
    await until(() => {
      fillQueue();
      return a.network.queuedBytes(followerIdentity.publicKeySha256) > maxQueuedBytes - 2 * frame.length;
    }, "a full queue");
    for (let number = 0; number < 500; number++) {
      a.network.send(b.key, frame);
      a.network.send(followerIdentity.publicKeySha256, frame);
      if (number % 50 === 49) await until(() => b.frames.length === number + 1, "the frames to arrive");
    }
    expect(a.network.queuedBytes(followerIdentity.publicKeySha256)).toBeLessThanOrEqual(maxQueuedBytes);
  });

  test("an idle or stalled peer stays connected, but a peer is dropped if the network stops delivering data", async () => {
    const clock = fastClock(10);
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256], clock);
    const b = await open(followerIdentity, [deciderIdentity.publicKeySha256], clock);
    const proxy = await startProxyTo(b);
    dial(a, b, proxy.address);
    await waitUntilConnected(a, b);
    const idleUntilMs = clock.monotonicMs() + 10_000;
    await until(() => clock.monotonicMs() > idleUntilMs, "10 s of idleness");
    const stallUntilMs = clock.monotonicMs() + 10_000;
    while (clock.monotonicMs() < stallUntilMs) {
      // Block the event loop.
    }
    const settleUntilMs = clock.monotonicMs() + 2000;
    await until(() => clock.monotonicMs() > settleUntilMs, "2 s to pass");
    expect([a.events, b.events]).toEqual([["connected"], ["connected"]]);
    expect(a.network.status()[0]?.roundTripMs).toBeGreaterThan(0);

    proxy.blackhole();
    await until(() => a.events.length > 1 && b.events.length > 1, "the silent peer to be dropped");
    await waitUntilConnected(a, b);
    expect(a.events).toEqual(["connected", "disconnected", "connected"]);
  });

  test("a silent peer is dropped after three seconds, even if a second connection is waiting", async () => {
    const { clock, tick } = manualHeartbeatClock();
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256], clock);
    // Neither connection responds to pings.
    const first = await connectAndWaitUntilChosen(a, followerIdentity);
    const pings = () => first.messages.filter(({ type }) => type === messageTypes.ping).length;
    await until(() => pings() === 1, "the first ping");
    await connectAndSendHello(a, followerIdentity);
    await until(() => pings() === 2, "a second ping on the first connection");
    let silentMs = 0;
    while (a.network.status()[0]?.connected === true && silentMs < 10_000) {
      tick();
      silentMs += tickMs;
    }
    expect(silentMs).toBe(3000);
  });

  test("a silent peer is dropped even if frames are constantly being sent to it", async () => {
    const fast = fastClock(10);
    // Send a frame before each timer fires, so that a write is always in flight.
    const clock: Clock = {
      ...fast,
      schedule: (delayMs, callback) =>
        fast.schedule(delayMs, () => {
          a.network.send(followerIdentity.publicKeySha256, new Uint8Array(100));
          queueMicrotask(() => queueMicrotask(callback));
        }),
    };
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256], clock);
    const b = await open(followerIdentity, [deciderIdentity.publicKeySha256], fast);
    const proxy = await startProxyTo(b);
    dial(a, b, proxy.address);
    await waitUntilConnected(a, b);
    proxy.blackhole();
    await until(() => a.events.length > 1, "the silent peer to be dropped");
  });

  test("a peer that reads slowly and sends nothing is not dropped", async () => {
    const clock = fastClock(10);
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256], clock);
    const slowPeer = await connectAndWaitUntilChosen(a, followerIdentity);
    const frame = new Uint8Array(256 << 10);
    const endMs = clock.monotonicMs() + 10_000;
    let polls = 0;
    await until(() => {
      while (a.network.send(followerIdentity.publicKeySha256, frame)) {
        // Keep the queue full.
      }
      if (polls++ % 20 === 0) slowPeer.resume();
      else slowPeer.pause();
      return clock.monotonicMs() > endMs;
    }, "10 s to pass");
    expect(a.events).toEqual(["connected"]);
    slowPeer.pause();
    await until(() => a.events.length > 1, "the silent peer to be dropped");
  });

  for (const [role, isLocalFollower] of [
    ["the decider", false],
    ["the follower", true],
  ] as const) {
    test(`${role} replaces a dead connection as soon as the restarted peer connects`, async () => {
      const [localIdentity, peerIdentity] = isLocalFollower
        ? [followerIdentity, deciderIdentity]
        : [deciderIdentity, followerIdentity];
      // This clock never ticks, so the old connection cannot time out. The node must detect the restart from the new
      // instance ID in the peer's hello.
      const a = await open(localIdentity, [peerIdentity.publicKeySha256], manualHeartbeatClock().clock);
      const b = await open(peerIdentity, [localIdentity.publicKeySha256]);
      const proxy = await startProxyTo(a);
      dial(b, a, proxy.address);
      await waitUntilConnected(a, b);
      proxy.blackhole();
      const restartedPeer = await open(peerIdentity, [localIdentity.publicKeySha256]);
      dial(restartedPeer, a);
      await waitUntilConnected(restartedPeer);
      await until(() => a.events.length === 3, "the peer to reconnect");
      expect(a.events).toEqual(["connected", "disconnected", "connected"]);
      a.network.send(b.key, Uint8Array.of(1));
      await until(() => restartedPeer.frames.length === 1, "the frame to arrive");
    });

    test(`a half-open connection is replaced although ${role} has not noticed the failure`, async () => {
      const [localIdentity, peerIdentity] = isLocalFollower
        ? [followerIdentity, deciderIdentity]
        : [deciderIdentity, followerIdentity];
      const a = await open(localIdentity, [peerIdentity.publicKeySha256]);
      const b = await open(peerIdentity, [localIdentity.publicKeySha256]);
      const proxy = await startProxyTo(a);
      dial(b, a, proxy.address);
      await waitUntilConnected(a, b);
      proxy.resetClientSide();
      await until(() => b.events.length === 3, "the peer to reconnect");
      await until(() => a.events.length === 3, "the peer to reconnect");
      expect([a.events, b.events]).toEqual([
        ["connected", "disconnected", "connected"],
        ["connected", "disconnected", "connected"],
      ]);
      b.network.send(a.key, Uint8Array.of(1));
      await until(() => a.frames.length === 1, "the frame to arrive");
    });
  }

  test("private keys are validated but never logged", async () => {
    await expect(openNode({ ...deciderIdentity, privateKeyPem: followerIdentity.privateKeyPem }, [])).rejects.toThrow(
      "Cannot use this server's peer certificate: the private key does not match the certificate",
    );
    await expect(openNode({ ...deciderIdentity, privateKeyPem: "invalid PEM" }, [])).rejects.toThrow(
      "Cannot use this server's peer certificate",
    );
    const a = await open(deciderIdentity, [followerIdentity.publicKeySha256]);
    const b = await open(followerIdentity, [deciderIdentity.publicKeySha256]);
    dial(a, b);
    await waitUntilConnected(a, b);
    const secret = deciderIdentity.privateKeyPem.split("\n")[1] ?? "";
    expect([...a.log, ...b.log].join("\n")).not.toContain(secret.slice(0, 20));
  });
});
