import { expect, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { simulate } from "../../sim/simulation.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import { RuntimeCache } from "./runtime_cache.ts";

const pod = { namespace: "default", name: "web", uid: "u1" };
const container = (state: "running" | "exited"): ObservedContainer => ({
  id: "c1",
  sandboxId: "s1",
  pod,
  name: "web",
  attempt: 0,
  state,
  image: "nginx",
  imageId: "sha256:1",
  createdAtMs: 0,
  labels: {},
});

test("an exit is seen promptly, even if Docker sends the event before its container list shows the exit", async () => {
  await simulate(1, async ({ clock, log, signal }) => {
    let state: "running" | "exited" = "running";
    let observedState: string | undefined;
    const cache: RuntimeCache = new RuntimeCache({
      runtime: {
        list: async () => ({ sandboxes: [], containers: [container(state)] }),
        ping: async () => undefined,
        isProcessRunning: async () => true,
        async *events() {
          await new Promise<void>((resolve) => clock.schedule(1000, resolve));
          yield { type: "died", podUid: pod.uid, containerId: "c1" };
          // Docker 20.10 updates its list a few milliseconds after the event.
          clock.schedule(200, () => {
            state = "exited";
          });
          await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
        },
      },
      clock,
      log,
      onPodChanged: () => {
        observedState = cache.forPod(pod.uid).containers[0]?.state;
      },
      onReachabilityChanged: () => undefined,
    });
    cache.run(signal);
    await clock.advance(500);
    expect(observedState).toBe("running");
    // Advance by much less than the poll interval, so that only the event can have triggered the refresh.
    await clock.advance(1500);
    expect(observedState).toBe("exited");
  });
});

test("containers are rarely listed while nothing changes, but an exit without an event and a runtime outage are still detected", async () => {
  await simulate(1, async ({ clock, log, signal }) => {
    let listCount = 0;
    let isUp = true;
    let isReachable = false;
    let state: "running" | "exited" = "running";
    const ping = async () => {
      if (!isUp) throw new Error("no response");
    };
    const list = async () => {
      await ping();
      listCount++;
      return { sandboxes: [], containers: [container(state)] };
    };
    async function* events() {
      await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
      yield* [];
    }
    const onReachabilityChanged = (reachable: boolean) => {
      isReachable = reachable;
    };
    const cache = new RuntimeCache({
      runtime: { list, ping, events, isProcessRunning: async () => true },
      clock,
      log,
      onPodChanged() {},
      onReachabilityChanged,
    });
    cache.run(signal);
    await clock.advance(605_000);
    expect(listCount).toBeWithin(5, 8);
    state = "exited";
    await clock.runUntil(() => cache.container("c1")?.state === "exited", 120_000);
    await clock.advance(35_000);
    isUp = false;
    await clock.runUntil(() => !isReachable, 30_000);
  });
});

test("a container start event triggers a list call, unless a pod worker refreshes the cache first", async () => {
  await simulate(1, async ({ clock, log, signal }) => {
    let listCount = 0;
    const list = async () => {
      listCount++;
      return { sandboxes: [], containers: [container("running")] };
    };
    async function* events() {
      for (const pauseMs of [1000, 100, 2000]) {
        await sleep(clock, pauseMs);
        yield { type: "started", podUid: pod.uid, containerId: "c1" } as const;
      }
      await sleep(clock, 60_000, signal);
    }
    const runtime = { list, events, ping: async () => undefined, isProcessRunning: async () => true };
    const cache = new RuntimeCache({ runtime, clock, log, onPodChanged() {}, onReachabilityChanged() {} });
    cache.run(signal);
    await clock.advance(1200);
    const listCountBeforeRefresh = listCount;
    await cache.refresh();
    await clock.advance(1500);
    expect([listCountBeforeRefresh, listCount]).toEqual([1, 2]);
    await clock.advance(1500);
    expect(listCount).toBe(3);
  });
});

test("refreshes requested during a list call are batched into one call, and after a failed call the next refresh lists all pods", async () => {
  await simulate(1, async ({ clock, log }) => {
    const podFilters: unknown[] = [];
    const changed: string[] = [];
    let running = ["a", "b", "c", "d"];
    let isDown = false;
    const list = async (podUids?: readonly string[]) => {
      podFilters.push(podUids);
      if (isDown) throw new Error("unreachable");
      const uids = running.filter((uid) => podUids?.includes(uid) ?? true);
      return { sandboxes: [], containers: uids.map((uid) => ({ ...container("running"), pod: { ...pod, uid } })) };
    };
    const runtime = { list, async *events() {}, ping: async () => undefined, isProcessRunning: async () => true };
    const cache = new RuntimeCache({
      runtime,
      clock,
      log,
      onPodChanged: (uid) => changed.push(uid),
      onReachabilityChanged() {},
    });
    await cache.refresh("a");
    [running, changed.length] = [["a"], 0];
    await Promise.all(["a", "b", "c"].map((uid) => cache.refresh(uid)));
    expect(changed).toEqual(["b", "c"]);
    expect(cache.pods().map(({ uid }) => uid)).toEqual(["a", "d"]);
    isDown = true;
    await expect(cache.refresh("a")).rejects.toThrow("unreachable");
    isDown = false;
    await cache.refresh("a");
    expect(cache.pods().map(({ uid }) => uid)).toEqual(["a"]);
    expect(podFilters).toEqual([undefined, ["a"], ["b", "c"], ["a"], undefined]);
  });
});
