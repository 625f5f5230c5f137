import { expect, test } from "bun:test";
import { realClock } from "../env/real/clock.ts";
import { VirtualClock } from "../sim/clock.ts";
import { testServer } from "./http/http.test_support.ts";
import { WorkThrottle } from "./work_throttle.ts";

test("a small request does not wait for all queued large request bodies", async () => {
  const { fetch, core } = testServer();
  const handledVerbs: string[] = [];
  core.respond = ({ verb }) => {
    handledVerbs.push(verb);
    return { code: 200, object: {}, warnings: [] };
  };
  const body = JSON.stringify({ data: { a: "x".repeat(100_000) } });
  const path = "/api/v1/namespaces/default/configmaps";
  const largeRequests = Array.from({ length: 10 }, () =>
    fetch(path, { method: "POST", headers: { "content-type": "application/json" }, body }),
  );
  // Send the small request while the first large bodies are being read.
  await new Promise<void>((resolve) => realClock.schedule(0, resolve));
  await fetch(`${path}/a`);
  await Promise.all(largeRequests);
  expect(handledVerbs).toHaveLength(11);
  expect(handledVerbs.indexOf("get")).toBeLessThan(9);
});

test("users are served round-robin, so one user's long queue does not block the other users", async () => {
  const clock = new VirtualClock();
  const throttle = new WorkThrottle(clock);
  const order: string[] = [];
  for (const user of ["greedy", "greedy", "greedy", "modest", "greedy", "other"])
    void throttle.acquire(user).then(() => order.push(user));
  await clock.advance(1000);
  expect(order).toEqual(["greedy", "greedy", "modest", "other", "greedy", "greedy"]);
  void throttle.acquire("late").then(() => order.push("late"));
  await clock.advance(1000);
  expect(order.at(-1)).toBe("late");
});
