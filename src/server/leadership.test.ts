import { expect, test } from "bun:test";
import { runWhileLeader } from "./leadership.ts";

/** A fake store whose leadership the test controls. */
function fakeStore() {
  const listeners = new Set<(term: number | undefined) => void>();
  let currentTerm: number | undefined;
  return {
    store: {
      onLeadership: (listener: (term: number | undefined) => void) => {
        listeners.add(listener);
        listener(currentTerm);
        return () => listeners.delete(listener);
      },
    },
    setTerm(term: number | undefined) {
      currentTerm = term;
      for (const listener of listeners) listener(term);
    },
    listeners,
  };
}

const settle = () => new Promise<void>((resolve) => setImmediate(resolve));

test("the work runs once per leadership term and never overlaps", async () => {
  const { store, setTerm, listeners } = fakeStore();
  const stop = new AbortController();
  const events: string[] = [];
  const done = runWhileLeader(store, stop.signal, async (term, signal) => {
    events.push(`begin ${term}`);
    await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
    await settle();
    events.push(`end ${term}`);
  });
  await settle();
  setTerm(3);
  await settle();
  setTerm(undefined);
  await settle();
  await settle();
  setTerm(5);
  await settle();
  // Leadership is lost and regained before the previous work has finished.
  setTerm(undefined);
  setTerm(7);
  await settle();
  await settle();
  stop.abort();
  await done;
  expect(events).toEqual(["begin 3", "end 3", "begin 5", "end 5", "begin 7", "end 7"]);
  expect(listeners.size).toBe(0);
});

test("the work starts immediately if the server is already the leader", async () => {
  const { store, setTerm } = fakeStore();
  setTerm(1);
  const stop = new AbortController();
  const terms: number[] = [];
  const done = runWhileLeader(store, stop.signal, async (term) => {
    terms.push(term);
  });
  await settle();
  stop.abort();
  await done;
  expect(terms).toEqual([1]);
});
