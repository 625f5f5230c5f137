import { expect, test } from "bun:test";
import { SimDocker } from "../../sim/devices/docker.ts";
import { SimDialer } from "../../sim/devices/host.ts";
import { simulate } from "../../sim/simulation.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import { Prober } from "./prober.ts";

// A pod is frozen (paused) if the node's lease on one of its volumes expires, and thawed when it may run again.
test("a frozen container is not ready, and can fail its liveness probe only after it is thawed", async () => {
  await simulate(1, async ({ clock, random }) => {
    let responds = true;
    let thawsAtMs: number | undefined;
    const prober = new Prober({
      effects: {
        clock,
        runtime: new SimDocker({ clock, random }).forCluster("cluster"),
        http: { fetch: () => Promise.reject(new Error("unused")) },
        dialer: new SimDialer(() => responds),
      },
      lastFrozenMs: () => thawsAtMs && Math.min(thawsAtMs, clock.monotonicMs()),
      onAttempt() {},
      onStateChanged() {},
      onWarning() {},
      onFailure() {},
      lastKnownState: () => ({ ready: false, started: true }),
    });
    const probe = { tcpSocket: { port: 80 }, periodSeconds: 1, failureThreshold: 2 };
    const spec = { name: "main", livenessProbe: probe, readinessProbe: probe };
    const container: ObservedContainer = {
      id: "1",
      sandboxId: "0",
      pod: { namespace: "shop", name: "db", uid: "u" },
      name: "main",
      attempt: 0,
      state: "running",
      image: "db",
      imageId: "db",
      createdAtMs: clock.now(),
      labels: {},
    };
    prober.sync([{ spec, container }], "10.42.0.2");
    await clock.advance(2000);
    expect(prober.state(container, spec)).toEqual({ started: true, ready: true });
    responds = false;
    thawsAtMs = clock.monotonicMs() + 60_000;
    await clock.advance(60_000);
    expect(prober.state(container, spec)).toEqual({ started: true, ready: false });
    await clock.advance(5000);
    expect(prober.state(container, spec).failed).toEqual({ probe: "liveness" });
    prober.stop();
  });
});

test("a port probe does not make a container wait for the long interval of its image's HEALTHCHECK", async () => {
  await simulate(1, async ({ clock, random }) => {
    const startedAtMs = clock.now();
    const runtime = new SimDocker({ clock, random }).forCluster("cluster");
    const check = () => Promise.resolve(clock.now() - startedAtMs < 15_000 ? 1 : 0);
    Object.assign(runtime, { exec: async () => ({ exitCode: check(), output: [] }) });
    const prober = new Prober({
      effects: {
        clock,
        runtime,
        http: { fetch: () => Promise.reject(new Error("unused")) },
        dialer: new SimDialer(() => true),
      },
      lastFrozenMs: () => undefined,
      onAttempt() {},
      onStateChanged() {},
      onWarning() {},
      onFailure() {},
      lastKnownState: () => ({ ready: false, started: false }),
    });
    const spec = { name: "main", startupProbe: { tcpSocket: { port: 80 }, periodSeconds: 1 } };
    const labels = { "io.wherry.health-check": JSON.stringify({ command: ["check"], periodSeconds: 300 }) };
    const container: ObservedContainer = {
      id: "1",
      sandboxId: "0",
      pod: { namespace: "shop", name: "web", uid: "u" },
      name: "main",
      attempt: 0,
      state: "running",
      image: "web",
      imageId: "web",
      createdAtMs: startedAtMs,
      labels,
    };
    prober.sync([{ spec, container }], "10.42.0.2");
    await clock.advance(10_000);
    expect(prober.state(container, spec).ready).toBe(false);
    await clock.advance(15_000);
    expect(prober.state(container, spec)).toEqual({ started: true, ready: true });
    prober.stop();
  });
});

test.each([
  ["visitors wait", { isAwaited: () => true }, 11_000, true],
  ["a Compose service opens its port", { probesPortEagerly: () => true }, 1000, true],
  ["a Compose service opens its port late", { probesPortEagerly: () => true }, 11_000, false],
  ["an ordinary pod opens its port", {}, 1000, false],
])("extra attempts count no failure, and are made only if needed: %s", async (_, options, listensAtMs, isEager) => {
  await simulate(1, async ({ clock, random }) => {
    const createdAtMs = clock.now();
    const prober = new Prober({
      effects: {
        clock,
        runtime: new SimDocker({ clock, random }).forCluster("cluster"),
        http: { fetch: () => Promise.reject(new Error("unused")) },
        dialer: new SimDialer(() => clock.now() - createdAtMs > listensAtMs),
      },
      ...options,
      onAttempt() {},
      onStateChanged() {},
      onWarning() {},
      onFailure() {},
      lastKnownState: () => ({ ready: false, started: false }),
    });
    const spec = { name: "main", startupProbe: { tcpSocket: { port: 80 }, periodSeconds: 5, failureThreshold: 4 } };
    const container: ObservedContainer = {
      id: "1",
      sandboxId: "0",
      pod: { namespace: "shop", name: "web", uid: "u" },
      name: "main",
      attempt: 0,
      state: "running",
      image: "web",
      imageId: "web",
      createdAtMs,
      labels: {},
    };
    prober.sync([{ spec, container }], "10.42.0.2");
    await clock.advance(listensAtMs + 200);
    expect(prober.state(container, spec)).toEqual({ started: isEager, ready: isEager });
    prober.stop();
  });
});
