import { describe, expect, test } from "bun:test";
import { TickMonitor } from "./tick_monitor.ts";

class ManualClock {
  monotonic = 5000;
  wall = 1_000_000;
  now = () => this.wall;
  monotonicMs = () => this.monotonic;
  schedule = () => ({ cancel: () => undefined });
  advance(ms: number): void {
    this.monotonic += ms;
    this.wall += ms;
  }
}

function setup() {
  const clock = new ManualClock();
  const monitor = new TickMonitor(clock, 100);
  const tick = (afterMs: number) => {
    clock.advance(afterMs);
    monitor.recordTick();
  };
  return { clock, monitor, tick };
}

describe("The tick monitor", () => {
  test("accepts ticks that are on time or slightly late", () => {
    const { clock, monitor, tick } = setup();
    for (let count = 0; count < 1000; count++) {
      tick(100);
      expect(monitor.detectDrift()).toBe(false);
    }
    tick(150);
    clock.advance(99);
    expect(monitor.detectDrift()).toBe(false);
  });

  test("reports a stall once, without waiting for the next tick", () => {
    const { clock, monitor, tick } = setup();
    tick(100);
    clock.advance(250);
    expect(monitor.detectDrift()).toBe(true);
    expect(monitor.detectDrift()).toBe(false);
    tick(0);
    expect(monitor.detectDrift()).toBe(false);
  });

  test("accumulates the delays of late ticks", () => {
    const { monitor, tick } = setup();
    let driftCount = 0;
    for (let count = 0; count < 100; count++) {
      tick(110);
      if (monitor.detectDrift()) driftCount++;
    }
    expect(driftCount).toBeGreaterThanOrEqual(4);
    expect(driftCount).toBeLessThan(15);
  });

  test("detects a suspended host and clock changes", () => {
    const { clock, monitor, tick } = setup();
    tick(100);
    clock.wall += 5000;
    expect(monitor.detectDrift()).toBe(true);
    clock.wall -= 5000;
    expect(monitor.detectDrift()).toBe(true);
    clock.monotonic -= 300;
    expect(monitor.detectDrift()).toBe(true);
    expect(monitor.detectDrift()).toBe(false);
  });

  test("reports drift whenever n ticks take longer than n + 2 tick periods", () => {
    let state = 12345;
    const nextRandom = () => {
      state = (state * 1103515245 + 12345) % 2 ** 31;
      return state / 2 ** 31;
    };
    for (let run = 0; run < 300; run++) {
      const { clock, monitor, tick } = setup();
      let ticks = 0;
      let sinceTick = 0;
      const latenessMs = nextRandom() * 120;
      let heartbeats: { readonly ticks: number; readonly atMs: number }[] = [];
      for (let step = 0; step < 400; step++) {
        if (nextRandom() < 0.5 && sinceTick >= 100) {
          tick(0);
          ticks++;
          sinceTick = 0;
        } else {
          const ms = nextRandom() < 0.02 ? latenessMs * 3 : Math.min(nextRandom() * 60, 100 + latenessMs - sinceTick);
          clock.advance(Math.max(0, ms));
          sinceTick += Math.max(0, ms);
        }
        if (nextRandom() < 0.4) continue;
        // Drift makes the leader drop its lease, so forget the heartbeats that the lease was based on.
        if (monitor.detectDrift()) heartbeats = [];
        for (const heartbeat of heartbeats)
          expect(clock.monotonic - heartbeat.atMs).toBeLessThanOrEqual((ticks - heartbeat.ticks + 2) * 100 + 10.001);
        heartbeats.push({ ticks, atMs: clock.monotonic });
      }
    }
  });
});
