/**
 * Tests "image volumes". If a Compose service's image declares a VOLUME path, Wherry creates such a volume to preserve
 * the data there. They are unrelated to Kubernetes' `image` volume source. The tests run on simulated nodes, with
 * Docker volumes in memory.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { type Deployment, deploymentKind } from "../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { createVolume } from "../../node/image_volumes/records.ts";
import { composeProjectLabel, composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import { SimDockerVolumes } from "../devices/docker_volumes.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "default";
const db = { namespace, name: "db" };
const mergePatch = "application/merge-patch+json";
const composeLabels = { [composeProjectLabel]: "shop", [composeServiceLabel]: "db" };

function deployment(replicas = 1, labels: Readonly<Record<string, string>> = composeLabels): Deployment {
  const spec = { containers: [{ name: "db", image: "nginx:1" }] };
  return {
    metadata: { ...db, labels },
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}

async function boot(sim: Simulation, { isEarlierRelease = false } = {}) {
  const { clock } = sim;
  const node = new SimulatedNode(sim);
  const { client, docker: dockerDaemon } = node;
  // Every image declares the VOLUME /data.
  const dockerVolumes = new SimDockerVolumes(dockerDaemon, node.files, () => "/data/");
  const { namedVolumes: volumes, keptAnonymousVolumes } = dockerVolumes;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 60_000);
  const start = async ({ hasImageVolumes }: { hasImageVolumes: boolean }) => {
    node.dockerVolumes = hasImageVolumes ? dockerVolumes : undefined;
    await complete(node.start());
    await complete(node.server.ready);
  };
  /** Waits for the pods to settle, and returns the running containers' volumes. Checks that no volume is shared. */
  const settleAndListMounts = async () => {
    let names: string[] = [];
    for (let step = 0; step < 24; step++) {
      await clock.advance(500);
      names = dockerVolumes
        .containers()
        .flatMap(({ state, volumes }) => (state === "running" ? volumes.map(({ name }) => name) : []));
      expect(new Set(names).size).toBe(names.length);
    }
    return names.sort();
  };
  let changes = 0;
  const rollOut = () => {
    const template = { metadata: { annotations: { change: String(++changes) } } };
    return complete(client.patch(deploymentKind, db, mergePatch, { spec: { template } }));
  };
  await start({ hasImageVolumes: !isEarlierRelease });
  return {
    node,
    client,
    volumes,
    keptAnonymousVolumes,
    complete,
    start,
    settleAndListMounts,
    rollOut,
  };
}

test("each replica keeps its volume until the PVCs are deleted", async () => {
  await simulate(1, async (sim) => {
    const { node, client, volumes, complete, settleAndListMounts, rollOut } = await boot(sim);
    await complete(client.create(deploymentKind, deployment(2)));
    const original = await settleAndListMounts();
    expect(original).toHaveLength(2);
    await rollOut();
    expect(await settleAndListMounts()).toEqual(original);
    await complete(client.deleteCollection(podKind, { namespace }));
    expect(await settleAndListMounts()).toEqual(original);
    node.docker.restart();
    await settleAndListMounts();
    expect(await settleAndListMounts()).toEqual(original);
    await complete(client.delete(deploymentKind, db));
    expect(await settleAndListMounts()).toEqual([]);
    await complete(client.create(deploymentKind, deployment(2)));
    expect(await settleAndListMounts()).toEqual(original);

    await complete(client.deleteCollection(persistentVolumeClaimKind, { namespace }));
    expect([await settleAndListMounts(), [...volumes].sort()]).toEqual([original, original]);
    await rollOut();
    const fresh = await settleAndListMounts();
    expect(fresh.filter((name) => !original.includes(name))).toHaveLength(2);
    expect([...volumes].sort()).toEqual(fresh);
    expect((await complete(client.list(persistentVolumeKind))).items).toHaveLength(2);
  });
});

test("a pod does not start while its PersistentVolume is missing or has the hold annotation", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, settleAndListMounts } = await boot(sim);
    await complete(client.create(deploymentKind, deployment()));
    const original = await settleAndListMounts();
    const name = (await complete(client.list(persistentVolumeKind))).items[0]?.metadata.name ?? "";
    const patch = (metadata: unknown) =>
      complete(client.patch(persistentVolumeKind, { name }, mergePatch, { metadata }));
    await patch({ annotations: { "wherry.io/hold": "a test" } });
    await complete(client.deleteCollection(podKind, { namespace }));
    expect(await settleAndListMounts()).toEqual([]);
    const { metadata, spec } = mutableCopy(await patch({ annotations: { "wherry.io/hold": null } }));
    await complete(client.delete(persistentVolumeKind, { name }));
    await patch({ finalizers: null });
    expect(await settleAndListMounts()).toEqual([]);
    const { labels, annotations } = metadata;
    await complete(client.create(persistentVolumeKind, { metadata: { name, labels, annotations }, spec }));
    await sim.clock.advance(60_000);
    expect(await settleAndListMounts()).toEqual(original);
  });
});

test("an anonymous Docker volume created under an older Wherry version is reused", async () => {
  await simulate(1, async (sim) => {
    const { node, client, keptAnonymousVolumes, complete, start, settleAndListMounts, rollOut } = await boot(sim, {
      isEarlierRelease: true,
    });
    await complete(client.create(deploymentKind, deployment()));
    const original = await settleAndListMounts();
    node.kill();
    await start({ hasImageVolumes: true });
    // Restart Docker, so that the pod gets a new container. The next node restart then tests the case where the
    // anonymous volume belongs to an older, exited container.
    node.docker.restart();
    await settleAndListMounts();
    expect(await settleAndListMounts()).toEqual(original);
    node.kill();
    await start({ hasImageVolumes: true });
    await rollOut();
    expect(await settleAndListMounts()).toEqual(original);
    expect(keptAnonymousVolumes).toEqual(expect.arrayContaining(original));
  });
});

test("a pod waits for the node that has its volume instead of starting empty", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, settleAndListMounts } = await boot(sim);
    await complete(client.create(deploymentKind, deployment()));
    await settleAndListMounts();
    const [volume] = (await complete(client.list(persistentVolumeKind))).items;
    const key = "compose.wherry.io/image-volume";
    const moved = volume?.metadata.annotations?.[key]?.replace('"node":"boat"', '"node":"away"');
    const patch = { metadata: { annotations: { [key]: moved } } };
    await complete(client.patch(persistentVolumeKind, { name: volume?.metadata.name ?? "" }, mergePatch, patch));
    await complete(client.deleteCollection(podKind, { namespace }));
    expect(await settleAndListMounts()).toEqual([]);
    const [pod] = (await complete(client.list(podKind, { namespace }))).items;
    expect(pod?.status.conditions?.[0]?.message).toContain(`to start empty: ${volume?.spec.claimRef?.name} on away`);
    await complete(client.deleteCollection(persistentVolumeClaimKind, { namespace }));
    expect(await settleAndListMounts()).toHaveLength(1);
  });
});

test("non-Compose pods and explicitly mounted paths get no image volume", async () => {
  await simulate(1, async (sim) => {
    const { client, volumes, complete, settleAndListMounts } = await boot(sim);
    await complete(client.create(deploymentKind, deployment(1, { app: "db" })));
    const containers = [{ name: "db", image: "nginx:1", volumeMounts: [{ name: "v", mountPath: "/data" }] }];
    const metadata = { namespace, name: "mounted", labels: composeLabels };
    await complete(client.create(podKind, { metadata, spec: { containers, volumes: [{ name: "v", emptyDir: {} }] } }));
    expect([await settleAndListMounts(), volumes.size]).toEqual([[expect.stringMatching(/^anonymous-/)], 0]);
    const { items } = await complete(client.list(podKind, { namespace }));
    expect(items.map(({ status }) => status.phase)).toEqual(["Running", "Running"]);
  });
});

test("a service keeps its current volume after a restart, even if an older volume is unused", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, settleAndListMounts, rollOut } = await boot(sim);
    await complete(client.create(deploymentKind, deployment()));
    await settleAndListMounts();
    const [olderPod] = (await complete(client.list(podKind, { namespace }))).items;
    await complete(client.patch(deploymentKind, db, mergePatch, { spec: { replicas: 2 } }));
    await settleAndListMounts();
    const annotations = { "controller.kubernetes.io/pod-deletion-cost": "-1" };
    await complete(client.patch(podKind, olderPod?.metadata ?? db, mergePatch, { metadata: { annotations } }));
    await complete(client.patch(deploymentKind, db, mergePatch, { spec: { replicas: 1 } }));
    const running = await settleAndListMounts();
    await rollOut();
    expect(await settleAndListMounts()).toEqual(running);
    await complete(client.deleteCollection(podKind, { namespace }));
    expect(await settleAndListMounts()).toEqual(running);
  });
});

test("scaling down keeps the oldest volumes, regardless of the pods' ages", async () => {
  await simulate(1, async (sim) => {
    const { client, complete, settleAndListMounts } = await boot(sim);
    const scale = (replicas: number, template = {}) =>
      complete(client.patch(deploymentKind, db, mergePatch, { spec: { replicas, template } }));
    await complete(client.create(deploymentKind, deployment()));
    const volumesOfOneReplica = await settleAndListMounts();
    await scale(2);
    const volumesOfTwoReplicas = await settleAndListMounts();
    const olderPods = (await complete(client.list(podKind, { namespace }))).items;
    await scale(4);
    await settleAndListMounts();
    for (const { metadata } of olderPods) await complete(client.delete(podKind, metadata));
    await settleAndListMounts();
    await scale(2);
    expect(await settleAndListMounts()).toEqual(volumesOfTwoReplicas);
    await scale(4);
    await settleAndListMounts();
    await scale(0);
    await settleAndListMounts();
    await scale(1, { metadata: { annotations: { change: "1" } } });
    expect(await settleAndListMounts()).toEqual(volumesOfOneReplica);
  });
});

test("a pod waits while a quota denies the PVC for its image volume", async () => {
  await simulate(1, async (sim) => {
    const { client, volumes, complete, settleAndListMounts } = await boot(sim);
    const quota = { namespace, name: "no-storage" };
    await complete(
      client.create(resourceQuotaKind, { metadata: quota, spec: { hard: { persistentvolumeclaims: "0" } } }),
    );
    await sim.clock.advance(2000);
    await complete(client.create(deploymentKind, deployment()));
    expect([await settleAndListMounts(), [...volumes]]).toEqual([[], []]);
    expect((await complete(client.list(persistentVolumeKind))).items).toEqual([]);
    const [pod] = (await complete(client.list(podKind, { namespace }))).items;
    expect(pod?.status.containerStatuses?.[0]?.state?.waiting?.message).toContain("exceeded quota: no-storage");
    await complete(client.delete(resourceQuotaKind, quota));
    await settleAndListMounts();
    expect(await settleAndListMounts()).toHaveLength(1);
  });
});

test("a volume without a PVC is not given to a later namespace with the same name", async () => {
  await simulate(1, async (sim) => {
    const { node, client, complete, settleAndListMounts } = await boot(sim);
    const service = { namespace: "team", project: "shop", service: "db" };
    const record = { ...service, slot: "1", path: "/data", node: node.config.nodeName, dockerVolume: "earlier" };
    await complete(createVolume(client, record, { id: "abcde", hostPath: "/earlier", podUid: "gone" }));
    await sim.clock.advance(2000);
    await complete(client.create(namespaceKind, { metadata: { name: "team" } }));
    await complete(client.create(deploymentKind, { ...deployment(), metadata: { namespace: "team", name: "db" } }));
    expect(await settleAndListMounts()).toEqual([expect.stringContaining("wherry_team_shop_db_")]);
  });
});
