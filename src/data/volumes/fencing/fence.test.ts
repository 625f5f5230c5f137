/**
 * Tests fencing on the "holder", the node that serves a replicated volume. The node renews a 15 s lease by reading the
 * volume's replica record (an annotation of the PersistentVolume). If the lease expires, a separate "guard" process
 * freezes the pods, so that a standby node can take over. A volume is "armed" while this protection is on. Its "epoch"
 * increases whenever it moves to another node.
 */
import { expect, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { Informer } from "../../../client/informer.ts";
import type { ApiCall, Transport } from "../../../client/transport.ts";
import { sleep } from "../../../env/clock.ts";
import { ProcessLifetime } from "../../../env/process_lifetime.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import {
  type ReplicaRecord,
  replicaRecordOf,
  replicaRecordPatch,
  replicatedVolume,
} from "../../../kinds/storage/replicated.ts";
import { SimDocker } from "../../../sim/devices/docker.ts";
import { SimGuard } from "../../../sim/devices/guard.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import { Fence } from "./fence.ts";
import { FencedPods } from "./fenced_pods.ts";
import { fencedRuntime } from "./fenced_runtime.ts";
import { containerConfigFor, sandboxConfigFor } from "./pod.test_support.ts";

const mergePatch = "application/merge-patch+json";

async function setUpHolder(sim: Simulation, parameters: Record<string, string> = { failoverAfter: "60s" }) {
  const { clock, random, log } = sim;
  const api = new FakeApi(clock, random);
  const admin = new Client(api);
  const claimName = { namespace: "shop", name: "data" };
  const claim = await admin.create(persistentVolumeClaimKind, { metadata: claimName, spec: {} });
  const created = await admin.create(persistentVolumeKind, replicatedVolume(claim, { parameters }, "n1", 0));
  const { name } = created.metadata;
  await admin.patch(persistentVolumeClaimKind, claimName, mergePatch, { spec: { volumeName: name } });
  const { metadata } = await admin.create(podKind, {
    metadata: { namespace: "shop", name: "db" },
    spec: { containers: [], volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] },
  });
  const pod = { namespace: "shop", name: "db", uid: metadata.uid };
  const volume = () => api.stored(persistentVolumeKind)[0] ?? created;
  const record = () => {
    const found = replicaRecordOf(volume());
    if (found === undefined) throw new Error("the volume has no record");
    return found;
  };
  const patchRecord = (fields: Partial<ReplicaRecord>) =>
    admin.patch(
      persistentVolumeKind,
      { name },
      mergePatch,
      replicaRecordPatch(volume(), { ...record(), ...fields }, 0),
    );
  await patchRecord({ standby: "n2", state: "Protected" });

  const docker = new SimDocker({ clock, random, images: ["busybox"] });
  const sendToApi = (call: ApiCall) => api.send(call);
  const host = { resets: 0, warnings: [] as string[], send: sendToApi };
  const guard = new SimGuard(clock, docker, () => {
    host.resets++;
    docker.restart();
  });
  const start = async () => {
    const lifetime = new ProcessLifetime();
    const transport: Transport = { send: (call) => host.send(call), watch: (call, end) => api.watch(call, end) };
    const effects = { client: new Client(lifetime.bind(transport)), clock: lifetime.bindClock(clock), log };
    const unfencedRuntime = lifetime.bind(docker.forCluster("cluster"));
    const processGuard = lifetime.bind(guard);
    const fencedPods = new FencedPods(unfencedRuntime, processGuard);
    const fence = new Fence({
      ...effects,
      events: { report: (_subject, _type, _reason, message) => void host.warnings.push(message) },
      guard: processGuard,
      pods: fencedPods,
      runtime: unfencedRuntime,
      podsUsing: async () => [pod.uid],
      nodeName: "n1",
    });
    await fence.recover();
    fence.observe(volume());
    void fence.run(sim.signal);
    const pods = new Informer(podKind, { client: admin, clock, random, log });
    void pods.run(sim.signal);
    await pods.synced;
    const runtime = fencedRuntime(unfencedRuntime, { fence, fencedPods, client: effects.client, pods });
    return { fence, runtime, kill: () => lifetime.end() };
  };
  const complete = <T>(work: Promise<T>) => clock.complete(work, 30_000);
  type StartedNode = Awaited<ReturnType<typeof start>>;
  const runPod = async ({ runtime }: StartedNode, attempt = 0) => {
    const sandbox = await runtime.createPodSandbox(sandboxConfigFor(pod, attempt));
    await runtime.startPodSandbox(sandbox);
    await runtime.startContainer(await runtime.createContainer(sandbox, containerConfigFor(pod, { attempt })));
    return sandbox;
  };
  return {
    api,
    clock,
    docker,
    guard,
    host,
    pod,
    record,
    patchRecord,
    complete,
    start: () => complete(start()),
    runPod: (node: StartedNode, attempt?: number) => complete(runPod(node, attempt)),
    disconnect: () => Object.assign(host, { send: () => new Promise(() => undefined) }),
    reconnect: () => Object.assign(host, { send: sendToApi }),
    podState() {
      if (![...docker.containers.values()].some(({ state }) => state === "running")) return "stopped";
      return docker.frozenPods.has(pod.uid) ? "frozen" : "running";
    },
  };
}

type HolderFixture = Awaited<ReturnType<typeof setUpHolder>>;

/** Defines a test that starts with a running pod on an armed volume. */
function testWithArmedVolume(
  name: string,
  body: (fixture: HolderFixture, node: Awaited<ReturnType<HolderFixture["start"]>>) => Promise<void>,
) {
  test(name, async () => {
    await simulate(1, async (sim) => {
      const fixture = await setUpHolder(sim);
      const node = await fixture.start();
      await fixture.runPod(node);
      expect([fixture.record().armed, fixture.podState()]).toEqual([true, "running"]);
      await body(fixture, node);
    });
  });
}

testWithArmedVolume("renewing the lease does not write to the cluster store", async ({ clock, record, podState }) => {
  const { sequence } = record();
  await clock.advance(120_000);
  expect([record().sequence, podState()]).toEqual([sequence, "running"]);
});

testWithArmedVolume(
  "pods freeze 15 s after the node is disconnected, and resume when it reconnects",
  async (fixture, { fence }) => {
    fixture.disconnect();
    await fixture.clock.advance(12_000);
    expect([fixture.podState(), fence.lastFrozenMs(fixture.pod.uid)]).toEqual(["running", undefined]);
    await fixture.clock.advance(3300);
    expect([fixture.podState(), fence.lastFrozenMs(fixture.pod.uid)]).toEqual(["frozen", fixture.clock.monotonicMs()]);
    fixture.reconnect();
    await fixture.clock.advance(5000);
    expect([fixture.podState(), fixture.host.resets]).toEqual(["running", 0]);
  },
);

testWithArmedVolume(
  "the 15 s lease starts when the request is sent, not when the response arrives",
  async (fixture) => {
    let requestedAtMs: number | undefined;
    fixture.host.send = async (call) => {
      requestedAtMs = fixture.clock.monotonicMs();
      fixture.disconnect();
      const response = await fixture.api.send(call);
      await sleep(fixture.clock, 3500);
      return response;
    };
    await fixture.clock.runUntil(() => fixture.podState() === "frozen", 30_000);
    expect(fixture.clock.monotonicMs() - (requestedAtMs ?? 0)).toBeCloseTo(15_250);
  },
);

testWithArmedVolume(
  "during a failover (state Fencing), the node can neither renew its lease nor disarm the volume",
  async (fixture, { fence }) => {
    await fixture.patchRecord({ state: "Fencing" });
    await fixture.complete(fence.disarm());
    await fixture.clock.advance(15_000);
    expect([fixture.podState(), fixture.record().armed]).toEqual(["frozen", true]);
  },
);

testWithArmedVolume(
  "pods freeze if the node is not allowed to renew its lease",
  async ({ clock, podState }, { fence }) => {
    fence.renewOnlyIf(() => false);
    await clock.advance(15_300);
    expect(podState()).toBe("frozen");
  },
);

testWithArmedVolume("at a shutdown, no pod starts again, and a released volume stays armed", async (fixture, node) => {
  const { fence, runtime } = node;
  expect(fence.isArmed(fixture.pod.uid)).toBe(true);
  await fixture.complete(fence.disarm());
  expect(fence.armedVolumes()).toEqual([]);
  fence.admitNoMore();
  for (const id of fixture.docker.sandboxes.keys()) await fixture.complete(runtime.stopPodSandbox(id));
  expect(await fixture.runPod(node, 1).catch((error) => error.message)).toContain("shutting down");
  await fixture.complete(fence.release(fixture.api.stored(persistentVolumeKind).map(({ metadata }) => metadata.name)));
  await fixture.patchRecord({ armed: true });
  await fixture.complete(fence.disarm());
  expect([fixture.record().armed, fixture.guard.isRunning]).toEqual([true, false]);
});

for (const moved of [
  { holder: "n2", epoch: 2 },
  { holder: "n1", epoch: 3 },
])
  testWithArmedVolume(
    `kills a frozen pod without thawing it if its volume has since moved (now on ${moved.holder})`,
    async (fixture, node) => {
      node.kill();
      await fixture.clock.advance(30_000);
      expect(fixture.podState()).toBe("frozen");
      await fixture.patchRecord({ ...moved, armed: false, standby: undefined, state: "Alone" });
      await fixture.start();
      await fixture.clock.runUntil(() => fixture.podState() !== "frozen", 5000);
      expect(fixture.podState()).toBe("stopped");
      await fixture.clock.runUntil(() => !fixture.guard.isRunning, 10_000);
    },
  );

testWithArmedVolume("after a crash, Wherry renews the lease even if Docker does not respond", async (fixture, node) => {
  node.kill();
  fixture.docker.becomeUnavailable();
  await fixture.start();
  await fixture.clock.advance(60_000);
  expect([fixture.podState(), fixture.record().armed]).toEqual(["running", true]);
});

testWithArmedVolume(
  "a graceful shutdown disarms the volume, and the next start arms it again",
  async (fixture, node) => {
    await fixture.complete(node.fence.disarm());
    node.kill();
    await fixture.clock.advance(60_000);
    expect([fixture.podState(), fixture.record().armed, fixture.guard.isRunning]).toEqual(["running", false, false]);
    const restartedNode = await fixture.start();
    await fixture.clock.runUntil(() => fixture.record().armed, 5000);
    restartedNode.kill();
    await fixture.clock.advance(15_300);
    expect(fixture.podState()).toBe("frozen");
  },
);

testWithArmedVolume("a graceful shutdown without quorum leaves the guard running", async (fixture, node) => {
  fixture.disconnect();
  await fixture.complete(node.fence.disarm());
  node.kill();
  await fixture.clock.advance(15_300);
  expect(fixture.podState()).toBe("frozen");
});

testWithArmedVolume("the watchdog resets the host only if a crashed guard is not restarted", async (fixture, node) => {
  fixture.guard.crash();
  await fixture.clock.advance(20_000);
  expect([fixture.podState(), fixture.host.resets]).toEqual(["running", 0]);
  node.kill();
  fixture.guard.crash();
  await fixture.clock.advance(10_100);
  expect([fixture.podState(), fixture.host.resets]).toEqual(["stopped", 1]);
});

testWithArmedVolume("after a reboot, no container starts without a lease", async (fixture, node) => {
  node.kill();
  fixture.docker.restart();
  fixture.guard.reboot();
  await fixture.patchRecord({ state: "Fencing" });
  const restartedNode = await fixture.start();
  expect(await fixture.runPod(restartedNode, 1).catch(String)).toContain("this node has no lease on volume pvc-");
  await fixture.patchRecord({ state: "Protected" });
  await fixture.runPod(restartedNode, 1);
  restartedNode.kill();
  await fixture.clock.advance(15_300);
  expect(fixture.podState()).toBe("frozen");
});

testWithArmedVolume(
  "after a reboot without a watchdog, the volume is disarmed before its pod starts",
  async (fixture, node) => {
    node.kill();
    fixture.docker.restart();
    fixture.guard.reboot();
    fixture.guard.hasWatchdog = false;
    await fixture.runPod(await fixture.start(), 1);
    expect(fixture.record().armed).toBe(false);
    const { sequence } = fixture.record();
    await fixture.clock.advance(300_000);
    expect([fixture.podState(), fixture.record().sequence]).toEqual(["running", sequence]);
    expect(fixture.host.warnings).toEqual(["Automatic failover is off on node n1: the simulated host has no watchdog"]);
    fixture.guard.hasWatchdog = true;
    await fixture.clock.runUntil(() => fixture.record().armed, 65_000);
  },
);

testWithArmedVolume("pods do not freeze while failover is blocked for their volume", async (fixture) => {
  await fixture.patchRecord({ failoverBlocked: "the cluster has no third vote" });
  await fixture.clock.advance(3000);
  fixture.disconnect();
  await fixture.clock.advance(60_000);
  expect([fixture.podState(), fixture.record().armed, fixture.guard.isRunning]).toEqual(["running", false, false]);
});

test("a delayed request cannot arm the volume after the node has disarmed it and stopped the guard", async () => {
  await simulate(1, async (sim) => {
    const fixture = await setUpHolder(sim);
    let delayedCall: ApiCall | undefined;
    fixture.host.send = (call) => {
      if (call.verb !== "patch" || delayedCall !== undefined) return fixture.api.send(call);
      delayedCall = call;
      return new Promise(() => undefined);
    };
    const { fence } = await fixture.start();
    await sim.clock.runUntil(() => delayedCall !== undefined, 5000);
    await fixture.complete(fence.disarm());
    await (delayedCall && fixture.api.send(delayedCall).catch(() => undefined));
    expect([fixture.record().armed, fixture.guard.isRunning]).toEqual([false, false]);
  });
});

test("replaces a sandbox that was created without fencing because the pod's PVC could not be read", async () => {
  await simulate(1, async (sim) => {
    const fixture = await setUpHolder(sim);
    const node = await fixture.start();
    fixture.api.intercept = ({ resource }) => {
      if (resource.plural !== "persistentvolumeclaims") return;
      fixture.api.intercept = undefined;
      throw new Error("connection reset");
    };
    expect(await fixture.runPod(node).catch(String)).toContain("a sandbox that is not fenced");
    expect([...fixture.docker.sandboxes.values()].map(({ state }) => state)).toEqual(["exited"]);
    await fixture.runPod(node, 1);
    expect(fixture.podState()).toBe("running");
  });
});

test("a volume without failoverAfter has no guard, no parent cgroup and no polling", async () => {
  await simulate(1, async (sim) => {
    const fixture = await setUpHolder(sim, {});
    const sandbox = await fixture.runPod(await fixture.start());
    const calls = fixture.api.calls.length;
    await sim.clock.advance(60_000);
    const { limits } = fixture.docker.sandboxes.get(sandbox)?.config ?? {};
    expect([fixture.api.calls.length, fixture.guard.isRunning, limits]).toEqual([calls, false, undefined]);
  });
});
