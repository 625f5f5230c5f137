import { expect, test } from "bun:test";
import { Pair } from "./pair.ts";

/**
 * Creates a Pair, which tracks the connections to one peer. Of the two peers, only the "deciding side" chooses which
 * connection to use. The Pair's actions are recorded as strings such as "use c1" or "drop c2: reason".
 *
 * A connection's `instance` identifies the peer's process. A "clone" is a second process with the peer's key.
 */
function createPair({ isDecidingSide }: { readonly isDecidingSide: boolean }) {
  const actions: string[] = [];
  const createConnection = (name: string, instance = "i1", host = "h1") => ({
    name,
    instance,
    host,
    probe: () => void actions.push(`probe ${name}`),
  });
  const pair = new Pair<ReturnType<typeof createConnection>>(isDecidingSide, {
    use: ({ name }) => void actions.push(`use ${name}`),
    drop: ({ name }, reason) => void actions.push(`drop ${name}: ${reason}`),
    reportClone: ({ name }) => void actions.push(`cloned ${name}`),
  });
  return { actions, createConnection, pair };
}

test("the deciding side drops a second connection if the first still responds to a probe", () => {
  const { actions, createConnection, pair: localPair } = createPair({ isDecidingSide: true });
  const firstConnection = createConnection("c1");
  const secondConnection = createConnection("c2");
  localPair.helloReceived(firstConnection);
  localPair.helloReceived(secondConnection);
  expect(localPair.connections()).toEqual([firstConnection, secondConnection]);
  localPair.tick();
  localPair.probeSucceeded(firstConnection);
  expect(actions).toEqual(["use c1", "probe c1", "drop c2: there is a connection already"]);
  expect(localPair.inUse).toBe(firstConnection);
});

test("an unresponsive connection is replaced by the waiting one after three ticks", () => {
  const { actions, createConnection, pair: localPair } = createPair({ isDecidingSide: true });
  localPair.helloReceived(createConnection("c1"));
  localPair.helloReceived(createConnection("c2"));
  localPair.tick();
  localPair.tick();
  expect(actions).toEqual(["use c1", "probe c1"]);
  localPair.tick();
  expect(actions.slice(2)).toEqual(["drop c1: the peer reconnected", "use c2"]);
});

test("a waiting connection takes over at once when the one in use closes", () => {
  const { actions, createConnection, pair: localPair } = createPair({ isDecidingSide: true });
  const firstConnection = createConnection("c1");
  localPair.helloReceived(firstConnection);
  localPair.helloReceived(createConnection("c2"));
  localPair.onConnectionLost(firstConnection);
  expect(actions).toEqual(["use c1", "probe c1", "use c2"]);
});

test("only the newer of two waiting connections is kept", () => {
  const { actions, createConnection, pair: localPair } = createPair({ isDecidingSide: true });
  localPair.helloReceived(createConnection("c1"));
  localPair.helloReceived(createConnection("c2"));
  localPair.helloReceived(createConnection("c3"));
  expect(actions).toEqual(["use c1", "probe c1", "drop c2: replaced by a newer connection", "probe c1"]);
});

test("a restarted peer replaces its old connection without a probe", () => {
  const { actions, createConnection, pair: localPair } = createPair({ isDecidingSide: true });
  localPair.helloReceived(createConnection("c1"));
  localPair.helloReceived(createConnection("c2", "i2"));
  expect(actions).toEqual(["use c1", "drop c1: the peer reconnected", "use c2"]);
});

test.each([true, false])(
  "a clone is reported and does not displace the live peer (this side decides: %p)",
  (isDecidingSide) => {
    const { actions, createConnection, pair: localPair } = createPair({ isDecidingSide });
    const firstConnection = createConnection("c1");
    for (const connection of [
      firstConnection,
      createConnection("c2", "i2", "h2"),
      createConnection("c3", "i2", "h2"),
    ]) {
      localPair.helloReceived(connection);
      if (!isDecidingSide) localPair.onChosenByPeer(connection);
      localPair.probeSucceeded(firstConnection);
    }
    expect(localPair.connections()).toEqual([firstConnection]);
    expect(actions.filter((line) => line.includes("another process"))).toHaveLength(2);
    expect(actions.filter((line) => line.startsWith("cloned"))).toEqual(["cloned c3"]);
  },
);

test.each([true, false])(
  "a peer that moved to another host is accepted once its old connection closes (this side decides: %p)",
  (isDecidingSide) => {
    const { actions, createConnection, pair: localPair } = createPair({ isDecidingSide });
    const firstConnection = createConnection("c1");
    const thirdConnection = createConnection("c3", "i2", "h2");
    for (const connection of [firstConnection, createConnection("c2", "i2", "h2"), thirdConnection]) {
      if (connection === thirdConnection) localPair.onConnectionLost(firstConnection);
      localPair.helloReceived(connection);
      if (!isDecidingSide) localPair.onChosenByPeer(connection);
    }
    expect(localPair.inUse?.instance).toBe("i2");
    expect(actions.filter((line) => line.startsWith("cloned"))).toEqual([]);
  },
);

test("the non-deciding side uses a connection only after the peer chooses it", () => {
  const { actions, createConnection, pair: nonDecidingPair } = createPair({ isDecidingSide: false });
  const firstConnection = createConnection("c1");
  const secondConnection = createConnection("c2");
  expect(nonDecidingPair.hasNoConnections).toBe(true);
  nonDecidingPair.helloReceived(firstConnection);
  nonDecidingPair.helloReceived(secondConnection);
  nonDecidingPair.tick();
  nonDecidingPair.tick();
  nonDecidingPair.tick();
  expect([nonDecidingPair.hasNoConnections, nonDecidingPair.inUse, actions.length]).toEqual([false, undefined, 0]);
  nonDecidingPair.onChosenByPeer(secondConnection);
  nonDecidingPair.onConnectionLost(firstConnection);
  expect(actions).toEqual(["use c2"]);
  const thirdConnection = createConnection("c3");
  nonDecidingPair.helloReceived(thirdConnection);
  nonDecidingPair.onChosenByPeer(thirdConnection);
  expect(actions.slice(1)).toEqual(["drop c2: the peer reconnected", "use c3"]);
  nonDecidingPair.onConnectionLost(secondConnection);
  expect(nonDecidingPair.inUse).toBe(thirdConnection);
  nonDecidingPair.onConnectionLost(thirdConnection);
  expect(nonDecidingPair.hasNoConnections).toBe(true);
});
