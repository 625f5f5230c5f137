import { expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import { abortedWith } from "./abort.ts";

test("the controller is aborted with the parent's reason, even if the parent was already aborted", () => {
  const parent = new AbortController();
  const early = abortedWith(parent.signal);
  expect(early.signal.aborted).toBe(false);
  parent.abort("the end");
  expect([early.signal.reason, abortedWith(parent.signal).signal.reason]).toEqual(["the end", "the end"]);
});

test("aborting the controller removes its listener and does not abort the parent", () => {
  const { signal } = new AbortController();
  const child = abortedWith(signal);
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  child.abort();
  expect(signal.aborted).toBe(false);
  expect(getEventListeners(signal, "abort")).toEqual([]);
});
