import { expect, test } from "bun:test";
import { Pair } from "./pair.ts";

/** Creates a Pair that records the actions it requests: "use c1", "drop c2: reason", "probe c1". */
function pair(decides: boolean) {
  const actions: string[] = [];
  const make = (name: string, instance = "i1", host = "h1") => ({
    name,
    instance,
    host,
    probe: () => void actions.push(`probe ${name}`),
  });
  const created = new Pair<ReturnType<typeof make>>(decides, {
    use: ({ name }) => void actions.push(`use ${name}`),
    drop: ({ name }, reason) => void actions.push(`drop ${name}: ${reason}`),
    cloned: ({ name }) => void actions.push(`cloned ${name}`),
  });
  return { actions, make, pair: created };
}

test("the deciding side uses the first connection, and drops a second if the first responds", () => {
  const { actions, make, pair: ours } = pair(true);
  const [one, two] = [make("c1"), make("c2")];
  ours.helloReceived(one);
  ours.helloReceived(two);
  expect(ours.connections()).toEqual([one, two]);
  ours.tick();
  ours.probeSucceeded(one);
  expect(actions).toEqual(["use c1", "probe c1", "drop c2: there is a connection already"]);
  expect(ours.inUse).toBe(one);
});

test("an unresponsive connection is replaced by the waiting one after three ticks", () => {
  const { actions, make, pair: ours } = pair(true);
  ours.helloReceived(make("c1"));
  ours.helloReceived(make("c2"));
  ours.tick();
  ours.tick();
  expect(actions).toEqual(["use c1", "probe c1"]);
  ours.tick();
  expect(actions.slice(2)).toEqual(["drop c1: the peer reconnected", "use c2"]);
});

test("a waiting connection takes over at once when the one in use closes", () => {
  const { actions, make, pair: ours } = pair(true);
  const one = make("c1");
  ours.helloReceived(one);
  ours.helloReceived(make("c2"));
  ours.lost(one);
  expect(actions).toEqual(["use c1", "probe c1", "use c2"]);
});

test("only the newer of two waiting connections is kept", () => {
  const { actions, make, pair: ours } = pair(true);
  ours.helloReceived(make("c1"));
  ours.helloReceived(make("c2"));
  ours.helloReceived(make("c3"));
  expect(actions).toEqual(["use c1", "probe c1", "drop c2: replaced by a newer connection", "probe c1"]);
});

test("a restarted peer replaces its old connection without a probe", () => {
  const { actions, make, pair: ours } = pair(true);
  ours.helloReceived(make("c1"));
  ours.helloReceived(make("c2", "i2"));
  expect(actions).toEqual(["use c1", "drop c1: the peer reconnected", "use c2"]);
});

test.each([true, false])(
  "a clone is reported and does not displace the live peer (this side decides: %p)",
  (decides) => {
    const { actions, make, pair: ours } = pair(decides);
    const one = make("c1");
    for (const connection of [one, make("c2", "i2", "h2"), make("c3", "i2", "h2")]) {
      ours.helloReceived(connection);
      if (!decides) ours.chosen(connection);
      ours.probeSucceeded(one);
    }
    expect(ours.connections()).toEqual([one]);
    expect(actions.filter((line) => line.includes("another process"))).toHaveLength(2);
    expect(actions.filter((line) => line.startsWith("cloned"))).toEqual(["cloned c3"]);
  },
);

test.each([true, false])(
  "a peer that moved is used once its old connection ends (this side decides: %p)",
  (decides) => {
    const { actions, make, pair: ours } = pair(decides);
    const [one, three] = [make("c1"), make("c3", "i2", "h2")];
    for (const connection of [one, make("c2", "i2", "h2"), three]) {
      if (connection === three) ours.lost(one);
      ours.helloReceived(connection);
      if (!decides) ours.chosen(connection);
    }
    expect(ours.inUse?.instance).toBe("i2");
    expect(actions.filter((line) => line.startsWith("cloned"))).toEqual([]);
  },
);

test("the non-deciding side uses a connection only after the peer chooses it", () => {
  const { actions, make, pair: theirs } = pair(false);
  const [one, two] = [make("c1"), make("c2")];
  expect(theirs.isAlone).toBe(true);
  theirs.helloReceived(one);
  theirs.helloReceived(two);
  theirs.tick();
  theirs.tick();
  theirs.tick();
  expect([theirs.isAlone, theirs.inUse, actions.length]).toEqual([false, undefined, 0]);
  theirs.chosen(two);
  theirs.lost(one);
  expect(actions).toEqual(["use c2"]);
  const three = make("c3");
  theirs.helloReceived(three);
  theirs.chosen(three);
  expect(actions.slice(1)).toEqual(["drop c2: the peer reconnected", "use c3"]);
  theirs.lost(two);
  expect(theirs.inUse).toBe(three);
  theirs.lost(three);
  expect(theirs.isAlone).toBe(true);
});
