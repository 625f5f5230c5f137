import { expect, test } from "bun:test";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { type StatefulSet, statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { KindRegistry } from "../../../kinds/registry.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import {
  type FakeNodeOptions,
  injectFaults,
  runFakeNode,
  statefulSetOf,
  testCluster,
} from "../../cluster.test_support.ts";
import { runGarbageCollector } from "../../objects/garbage_collector.ts";
import { isPodActive, isPodReady, type ObservedPod } from "../../pod_state.ts";
import { runStatefulSetController } from "./controller.ts";

const db = { namespace: "default", name: "db" };
const claimTemplates = [
  {
    metadata: { name: "data", labels: { tier: "fast" } },
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
  },
];

function startCluster(sim: Simulation, options: Partial<FakeNodeOptions> = {}) {
  const fixture = testCluster(sim);
  runFakeNode(fixture, { readyAfterMs: () => 1000, ...options });
  fixture.run(runStatefulSetController);
  const { client, informers, clock, api } = fixture;
  const pods = informers.of(podKind);
  const sets = informers.of(statefulSetKind);
  const status = () => sets.get("default", "db")?.status;
  return {
    ...fixture,
    pods,
    status,
    podNames: () => pods.list().map(({ metadata }) => metadata.name),
    images: () => pods.list().map(({ spec }) => spec.containers[0]?.image),
    claims: () => api.stored(persistentVolumeClaimKind).map(({ metadata }) => metadata.name),
    async updateSpec(edit: (spec: NonNullable<StatefulSet["spec"]>) => void) {
      const copy = mutableCopy(await client.get(statefulSetKind, db));
      edit(copy.spec);
      await client.update(statefulSetKind, copy);
    },
    async waitForRollout(limitMs = 120_000) {
      const { metadata, spec } = await client.get(statefulSetKind, db);
      await clock.runUntil(
        () => {
          const current = status();
          return (
            current?.observedGeneration === metadata.generation &&
            current?.currentRevision === current?.updateRevision &&
            (current?.updatedReplicas ?? 0) === spec.replicas &&
            (current?.availableReplicas ?? 0) === spec.replicas &&
            current?.replicas === spec.replicas
          );
        },
        limitMs,
        "the rollout",
      );
    },
  };
}

const setImageTag = (tag: number) => (spec: NonNullable<StatefulSet["spec"]>) => {
  for (const container of spec.template.spec?.containers ?? []) container.image = `nginx:${tag}`;
};

test("pods are created in order, with the same names, labels, claims, events and status as in Kubernetes", () =>
  simulate(1, async (sim) => {
    const { client, clock, pods, waitForRollout, status, api } = startCluster(sim);
    const podsCreatedTooEarly: string[] = [];
    pods.on({
      add: ({ metadata }) => {
        const others = pods.list().filter((pod) => pod.metadata.name !== metadata.name);
        if (!others.every(isPodReady)) podsCreatedTooEarly.push(metadata.name);
      },
    });
    await client.create(statefulSetKind, statefulSetOf("db", { volumeClaimTemplates: claimTemplates }));
    await waitForRollout();
    await clock.advance(2000);
    expect(podsCreatedTooEarly).toEqual([]);
    const second = pods.get("default", "db-1");
    const [revision] = api.stored(controllerRevisionKind);
    expect(second?.metadata.labels).toEqual({
      app: "db",
      "apps.kubernetes.io/pod-index": "1",
      "controller-revision-hash": revision?.metadata.name ?? "",
      "statefulset.kubernetes.io/pod-name": "db-1",
    });
    expect(second?.spec).toMatchObject({
      hostname: "db-1",
      subdomain: "db",
      volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data-db-1" } }],
    });
    expect(api.stored(persistentVolumeClaimKind)[1]?.metadata).toMatchObject({
      name: "data-db-1",
      labels: { app: "db", tier: "fast" },
    });
    expect(status()).toEqual({
      observedGeneration: 1,
      replicas: 3,
      readyReplicas: 3,
      availableReplicas: 3,
      currentReplicas: 3,
      updatedReplicas: 3,
      currentRevision: revision?.metadata.name ?? "",
      updateRevision: revision?.metadata.name ?? "",
      collisionCount: 0,
    });
    const { items } = await client.list(eventKind);
    expect(items.map(({ reason, message }) => `${reason}: ${message}`)).toContain(
      "SuccessfulCreate: create Pod db-0 in StatefulSet db successful",
    );
    expect(items.map(({ message }) => message)).toContain("create Claim data-db-0 Pod db-0 in StatefulSet db success");
    api.calls.length = 0;
    await clock.advance(3_600_000);
    expect(api.calls).toEqual([]);
  }));

test("a rolling update replaces pods from the highest ordinal down to the partition", () =>
  simulate(2, async (sim) => {
    const { client, clock, pods, waitForRollout, updateSpec, images, status } = startCluster(sim);
    await client.create(statefulSetKind, statefulSetOf("db"));
    await waitForRollout();
    const replaced: string[] = [];
    pods.on({ delete: ({ metadata }) => replaced.push(metadata.name) });
    await updateSpec((spec) => {
      setImageTag(2)(spec);
      spec.updateStrategy = { type: "RollingUpdate", rollingUpdate: { partition: 1 } };
    });
    await clock.advance(30_000);
    expect(images()).toEqual(["nginx:1", "nginx:2", "nginx:2"]);
    expect(replaced).toEqual(["db-2", "db-1"]);
    expect(status()).toMatchObject({ currentReplicas: 1, updatedReplicas: 2 });
    await client.delete(podKind, { namespace: "default", name: "db-0" });
    await clock.advance(10_000);
    expect(images()).toEqual(["nginx:1", "nginx:2", "nginx:2"]);
    await updateSpec((spec) => {
      spec.updateStrategy = { type: "RollingUpdate", rollingUpdate: { partition: 0 } };
    });
    await waitForRollout();
    expect(images()).toEqual(["nginx:2", "nginx:2", "nginx:2"]);
  }));

test("with OnDelete, a pod is updated only after it is deleted", () =>
  simulate(3, async (sim) => {
    const { client, clock, waitForRollout, updateSpec, images } = startCluster(sim);
    await client.create(statefulSetKind, statefulSetOf("db", { updateStrategy: { type: "OnDelete" } }));
    await clock.advance(20_000);
    await updateSpec(setImageTag(2));
    await clock.advance(20_000);
    expect(images()).toEqual(["nginx:1", "nginx:1", "nginx:1"]);
    await client.delete(podKind, { namespace: "default", name: "db-1" });
    await clock.advance(20_000);
    expect(images()).toEqual(["nginx:1", "nginx:2", "nginx:1"]);
    await updateSpec((spec) => {
      spec.updateStrategy = { type: "RollingUpdate" };
    });
    await waitForRollout();
    expect(images()).toEqual(["nginx:2", "nginx:2", "nginx:2"]);
  }));

test("history is trimmed to its limit, and a rollback renumbers the old revision", () =>
  simulate(4, async (sim) => {
    const { client, clock, waitForRollout, updateSpec, api } = startCluster(sim);
    await client.create(statefulSetKind, statefulSetOf("db", { replicas: 1, revisionHistoryLimit: 2 }));
    await waitForRollout();
    const revisions = () =>
      api
        .stored(controllerRevisionKind)
        .map(({ revision, data }) => `${revision} ${JSON.stringify(data).match(/nginx:\d/)?.[0]}`)
        .sort();
    for (const tag of [2, 3, 4, 5]) {
      await updateSpec(setImageTag(tag));
      await waitForRollout();
    }
    await clock.advance(5000);
    expect(revisions()).toEqual(["3 nginx:3", "4 nginx:4", "5 nginx:5"]);
    await updateSpec(setImageTag(3));
    await waitForRollout();
    await clock.advance(5000);
    expect(revisions()).toEqual(["4 nginx:4", "5 nginx:5", "6 nginx:3"]);
  }));

test("a revision name collision increments collisionCount and produces a new name", () =>
  simulate(5, async (sim) => {
    const { client, waitForRollout, status, api } = startCluster(sim);
    await client.create(statefulSetKind, statefulSetOf("db", { replicas: 1 }));
    await waitForRollout();
    const [revision] = api.stored(controllerRevisionKind);
    const name = revision?.metadata.name ?? "";
    await client.delete(statefulSetKind, db);
    await client.delete(podKind, { namespace: "default", name: "db-0" }, { gracePeriodSeconds: 0 });
    await client.delete(controllerRevisionKind, { namespace: "default", name });
    await client.create(controllerRevisionKind, { metadata: { ...db, name }, data: {}, revision: 1 });
    await client.create(statefulSetKind, statefulSetOf("db", { replicas: 1 }));
    await waitForRollout();
    expect(status()).toMatchObject({ collisionCount: 1 });
    expect(status()?.currentRevision).not.toBe(name);
  }));

test("scaling down deletes the highest ordinal first, and claims follow the retention policy", async () => {
  for (const whenScaled of ["Retain", "Delete"])
    for (const whenDeleted of ["Retain", "Delete"])
      await simulate(6, async (sim) => {
        const fixture = startCluster(sim);
        const { client, clock, pods, waitForRollout, updateSpec, claims } = fixture;
        const kinds = new KindRegistry([podKind, statefulSetKind, persistentVolumeClaimKind]);
        runGarbageCollector({ ...fixture, kinds }, sim.signal);
        await client.create(
          statefulSetKind,
          statefulSetOf("db", {
            volumeClaimTemplates: claimTemplates,
            persistentVolumeClaimRetentionPolicy: { whenScaled, whenDeleted },
          }),
        );
        await waitForRollout();
        const terminated: string[] = [];
        pods.on({ delete: ({ metadata }) => terminated.push(metadata.name) });
        await updateSpec((spec) => {
          spec.replicas = 1;
        });
        await waitForRollout();
        await clock.advance(10_000);
        expect(terminated).toEqual(["db-2", "db-1"]);
        const remainingClaims = whenScaled === "Delete" ? ["data-db-0"] : ["data-db-0", "data-db-1", "data-db-2"];
        expect({ whenScaled, claims: claims() }).toEqual({ whenScaled, claims: remainingClaims });
        await client.delete(statefulSetKind, db, { propagationPolicy: "Background" });
        await clock.advance(60_000);
        expect({ whenDeleted, claims: claims() }).toEqual({
          whenDeleted,
          claims: whenDeleted === "Delete" ? [] : remainingClaims,
        });
      });
});

test("ordinals begin at ordinals.start, and changing it replaces pods", () =>
  simulate(7, async (sim) => {
    const { client, clock, waitForRollout, updateSpec, podNames } = startCluster(sim);
    await client.create(statefulSetKind, statefulSetOf("db", { replicas: 2, ordinals: { start: 5 } }));
    await waitForRollout();
    expect(podNames()).toEqual(["db-5", "db-6"]);
    await updateSpec((spec) => {
      spec.ordinals = { start: 6 };
    });
    await clock.advance(20_000);
    expect(podNames()).toEqual(["db-6", "db-7"]);
  }));

test("a terminated pod is replaced under both pod management policies", async () => {
  for (const podManagementPolicy of ["OrderedReady", "Parallel"])
    for (const phase of ["Failed", "Succeeded"])
      await simulate(8, async (sim) => {
        const { client, clock, waitForRollout, pods } = startCluster(sim);
        await client.create(statefulSetKind, statefulSetOf("db", { podManagementPolicy }));
        await waitForRollout();
        const terminated = await client.get(podKind, { namespace: "default", name: "db-1" });
        await client.updateStatus(podKind, { ...mutableCopy(terminated), status: { phase } });
        await clock.advance(10_000);
        await waitForRollout();
        expect(pods.get("default", "db-1")?.metadata.uid).not.toBe(terminated.metadata.uid);
      });
});

test("a pod on an unreachable node is not replaced until it is force-deleted", () =>
  simulate(9, async (sim) => {
    const unresponsiveNodes = new Set<string>();
    const { client, clock, waitForRollout, pods } = startCluster(sim, { unresponsiveNodes });
    await client.create(statefulSetKind, statefulSetOf("db", { podManagementPolicy: "Parallel" }));
    await waitForRollout();
    unresponsiveNodes.add("node-1");
    const name = { namespace: "default", name: "db-1" };
    const { uid } = (await client.get(podKind, name)).metadata;
    await client.delete(podKind, name);
    await clock.advance(24 * 3_600_000);
    expect(pods.get("default", "db-1")?.metadata.uid).toBe(uid);
    await client.delete(podKind, name, { gracePeriodSeconds: 0 });
    await clock.advance(10_000);
    expect(pods.get("default", "db-1")?.metadata.uid).not.toBe(uid);
  }));

test("an OrderedReady rollout that is stuck on an unready pod stays stuck after a rollback, until that pod is deleted", () =>
  simulate(10, async (sim) => {
    const hasWorkingImage = (pod: ObservedPod) => pod.spec.containers[0]?.image !== "nginx:2";
    const { client, clock, waitForRollout, updateSpec, images } = startCluster(sim, {
      readyAfterMs: (pod) => (hasWorkingImage(pod) ? 1000 : undefined),
    });
    await client.create(statefulSetKind, statefulSetOf("db"));
    await waitForRollout();
    await updateSpec(setImageTag(2));
    await clock.advance(60_000);
    expect(images()).toEqual(["nginx:1", "nginx:1", "nginx:2"]);
    await updateSpec(setImageTag(1));
    await clock.advance(60_000);
    expect(images()).toEqual(["nginx:1", "nginx:1", "nginx:2"]);
    await client.delete(podKind, { namespace: "default", name: "db-2" });
    await waitForRollout();
    expect(images()).toEqual(["nginx:1", "nginx:1", "nginx:1"]);
  }));

test("an update never exceeds maxUnavailable and eventually completes, despite failures", async () => {
  const random = new SeededRandom(7);
  for (let seed = 1; seed <= 12; seed++) {
    const replicas = random.between(1, 6);
    const maxUnavailable = random.pick([undefined, 1, 2, "50%"]);
    const podManagementPolicy = random.pick(["OrderedReady", "Parallel"]);
    const minReadySeconds = random.pick([0, 3]);
    await simulate(seed, async (sim) => {
      const fixture = startCluster(sim, { readyAfterMs: () => sim.random.between(10, 4000) });
      const { client, api, waitForRollout, updateSpec, images } = fixture;
      const updateStrategy = {
        type: "RollingUpdate",
        rollingUpdate: { partition: 0, ...(maxUnavailable === undefined ? {} : { maxUnavailable }) },
      };
      const spec = { replicas, updateStrategy, podManagementPolicy, minReadySeconds };
      await client.create(statefulSetKind, statefulSetOf("db", { ...spec, volumeClaimTemplates: claimTemplates }));
      const stopFaults = injectFaults(fixture);
      await waitForRollout(600_000);
      stopFaults();
      const allowedUnavailable =
        maxUnavailable === "50%" ? Math.max(1, Math.floor(replicas / 2)) : Number(maxUnavailable ?? 1);
      let minReadyPods = replicas;
      api.afterCommit = () => {
        const readyPods = api.stored(podKind).filter((pod) => isPodActive(pod) && isPodReady(pod));
        minReadyPods = Math.min(minReadyPods, readyPods.length);
      };
      await updateSpec(setImageTag(2));
      const stopFaultsAgain = injectFaults(fixture);
      await waitForRollout(900_000);
      stopFaultsAgain();
      expect({ seed, fewest: minReadyPods, enough: minReadyPods >= replicas - allowedUnavailable }).toMatchObject({
        enough: true,
      });
      expect(images()).toEqual(Array.from({ length: replicas }, () => "nginx:2"));
    });
  }
}, 120_000);
