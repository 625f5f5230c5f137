import { expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import { childAbortController } from "./abort.ts";

test("the controller is aborted with the parent's reason, even if the parent was already aborted", () => {
  const parent = new AbortController();
  const child = childAbortController(parent.signal);
  expect(child.signal.aborted).toBe(false);
  parent.abort("the end");
  expect([child.signal.reason, childAbortController(parent.signal).signal.reason]).toEqual(["the end", "the end"]);
});

test("aborting the controller removes its listener and does not abort the parent", () => {
  const { signal } = new AbortController();
  const child = childAbortController(signal);
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  child.abort();
  expect(signal.aborted).toBe(false);
  expect(getEventListeners(signal, "abort")).toEqual([]);
});
