import { expect, test } from "bun:test";
import { Pair } from "./pair.ts";

/** Creates a Pair that records the actions it requests: "use c1", "drop c2: reason", "probe c1". */
function pair(decides: boolean) {
  const said: string[] = [];
  const make = (name: string, instance = "i1", host = "h1") => ({
    name,
    instance,
    host,
    probe: () => void said.push(`probe ${name}`),
  });
  const made = new Pair<ReturnType<typeof make>>(decides, {
    use: ({ name }) => void said.push(`use ${name}`),
    drop: ({ name }, reason) => void said.push(`drop ${name}: ${reason}`),
    cloned: ({ name }) => void said.push(`cloned ${name}`),
  });
  return { said, make, pair: made };
}

test("the deciding side uses the first connection, and drops a second if the first responds", () => {
  const { said, make, pair: ours } = pair(true);
  const [one, two] = [make("c1"), make("c2")];
  ours.greeted(one);
  ours.greeted(two);
  expect(ours.connections()).toEqual([one, two]);
  ours.tick();
  ours.answered(one);
  expect(said).toEqual(["use c1", "probe c1", "drop c2: there is a connection already"]);
  expect(ours.inUse).toBe(one);
});

test("an unresponsive connection is replaced by the waiting one after three ticks", () => {
  const { said, make, pair: ours } = pair(true);
  ours.greeted(make("c1"));
  ours.greeted(make("c2"));
  ours.tick();
  ours.tick();
  expect(said).toEqual(["use c1", "probe c1"]);
  ours.tick();
  expect(said.slice(2)).toEqual(["drop c1: the peer reconnected", "use c2"]);
});

test("a waiting connection takes over at once when the one in use closes", () => {
  const { said, make, pair: ours } = pair(true);
  const one = make("c1");
  ours.greeted(one);
  ours.greeted(make("c2"));
  ours.gone(one);
  expect(said).toEqual(["use c1", "probe c1", "use c2"]);
});

test("only the newer of two waiting connections is kept", () => {
  const { said, make, pair: ours } = pair(true);
  ours.greeted(make("c1"));
  ours.greeted(make("c2"));
  ours.greeted(make("c3"));
  expect(said).toEqual(["use c1", "probe c1", "drop c2: replaced by a newer connection", "probe c1"]);
});

test("a restarted peer replaces its old connection without a probe", () => {
  const { said, make, pair: ours } = pair(true);
  ours.greeted(make("c1"));
  ours.greeted(make("c2", "i2"));
  expect(said).toEqual(["use c1", "drop c1: the peer reconnected", "use c2"]);
});

test.each([true, false])("a clone never displaces a live peer, and is reported (this side decides: %p)", (decides) => {
  const { said, make, pair: ours } = pair(decides);
  const one = make("c1");
  for (const connection of [one, make("c2", "i2", "h2"), make("c3", "i2", "h2")]) {
    ours.greeted(connection);
    if (!decides) ours.chosen(connection);
    ours.answered(one);
  }
  expect(ours.connections()).toEqual([one]);
  expect(said.filter((line) => line.includes("another process"))).toHaveLength(2);
  expect(said.filter((line) => line.startsWith("cloned"))).toEqual(["cloned c3"]);
});

test.each([true, false])(
  "a peer that moved is used once its old connection ends (this side decides: %p)",
  (decides) => {
    const { said, make, pair: ours } = pair(decides);
    const [one, three] = [make("c1"), make("c3", "i2", "h2")];
    for (const connection of [one, make("c2", "i2", "h2"), three]) {
      if (connection === three) ours.gone(one);
      ours.greeted(connection);
      if (!decides) ours.chosen(connection);
    }
    expect(ours.inUse?.instance).toBe("i2");
    expect(said.filter((line) => line.startsWith("cloned"))).toEqual([]);
  },
);

test("the other side uses a connection only after it is chosen", () => {
  const { said, make, pair: theirs } = pair(false);
  const [one, two] = [make("c1"), make("c2")];
  expect(theirs.isAlone).toBe(true);
  theirs.greeted(one);
  theirs.greeted(two);
  theirs.tick();
  theirs.tick();
  theirs.tick();
  expect([theirs.isAlone, theirs.inUse, said.length]).toEqual([false, undefined, 0]);
  theirs.chosen(two);
  theirs.gone(one);
  expect(said).toEqual(["use c2"]);
  const three = make("c3");
  theirs.greeted(three);
  theirs.chosen(three);
  expect(said.slice(1)).toEqual(["drop c2: the peer reconnected", "use c3"]);
  theirs.gone(two);
  expect(theirs.inUse).toBe(three);
  theirs.gone(three);
  expect(theirs.isAlone).toBe(true);
});
