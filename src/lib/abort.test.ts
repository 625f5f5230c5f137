import { expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import { abortedWith } from "./abort.ts";

test("it is aborted with the other, for its reason, also when that was before", () => {
  const outer = new AbortController();
  const early = abortedWith(outer.signal);
  expect(early.signal.aborted).toBe(false);
  outer.abort("the end");
  expect([early.signal.reason, abortedWith(outer.signal).signal.reason]).toEqual(["the end", "the end"]);
});

test("aborted by itself, it leaves the other as it was", () => {
  const { signal } = new AbortController();
  const own = abortedWith(signal);
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  own.abort();
  expect(signal.aborted).toBe(false);
  expect(getEventListeners(signal, "abort")).toEqual([]);
});
