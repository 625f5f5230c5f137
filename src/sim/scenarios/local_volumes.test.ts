/** Tests local volumes on a simulated node. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { releaseHold, takeHold } from "../../data/volumes/hold/hold.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode, type SimulatedNodeOptions } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "default";
const claimRef = { namespace, name: "data" };
const podRef = { namespace, name: "web" };
const storageDirectory = "/var/lib/wherry/storage";

const claim = (spec: Partial<PersistentVolumeClaim["spec"]> = {}): PersistentVolumeClaim => ({
  metadata: claimRef,
  spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } }, ...spec },
});

const pod: Pod = {
  metadata: podRef,
  spec: {
    containers: [{ name: "nginx", image: "nginx:1", volumeMounts: [{ name: "v", mountPath: "/v" }] }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  },
};

async function boot(sim: Simulation, options?: SimulatedNodeOptions) {
  const { clock } = sim;
  const node = new SimulatedNode(sim, options);
  const { client, files } = node;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 60_000, "a response");
  const start = async () => {
    await clock.complete(node.start(), 10_000, "the API");
    await clock.complete(node.server.ready, 60_000, "the node's readiness");
  };
  /** Polls every 50 virtual milliseconds. */
  const until = async (description: string, condition: () => Promise<boolean>) => {
    for (let tries = 0; !(await complete(condition())); tries++) {
      if (tries > 1200) throw new Error(`Timed out waiting for ${description}`);
      await clock.advance(50);
    }
  };
  const isRunning = async () => (await client.get(podKind, podRef)).status.phase === "Running";
  const isGone =
    <T extends KubeObject>(kind: Kind<T>, name: typeof podRef) =>
    () =>
      client.get(kind, name).then(() => false, isNotFound);
  const volumes = async () => (await client.list(persistentVolumeKind)).items;
  const eventReasons = async (name: string) => {
    const { items } = await complete(client.list(eventKind));
    return items.filter(({ involvedObject }) => involvedObject.name === name).map(({ reason }) => reason);
  };
  await start();
  return { node, client, clock, files, complete, start, until, isRunning, isGone, volumes, eventReasons };
}

test("a PVC without a class gets a directory that is kept until the PVC is deleted", async () => {
  await simulate(1, async (sim) => {
    const { node, client, clock, files, complete, start, until, isRunning, isGone, volumes, eventReasons } =
      await boot(sim);
    await complete(client.create(persistentVolumeClaimKind, claim()));
    await clock.advance(5000);
    // No volume is provisioned until a pod uses the claim.
    expect([await complete(volumes()), await files.list(storageDirectory)]).toEqual([[], []]);
    await complete(client.create(podKind, pod));
    await until("a pod that runs", isRunning);
    const [volume] = await complete(volumes());
    const { uid } = (await complete(client.get(persistentVolumeClaimKind, claimRef))).metadata;
    const path = `${storageDirectory}/pvc-${uid}_default_data`;
    expect(volume).toMatchObject({
      metadata: { name: `pvc-${uid}` },
      spec: { local: { path }, persistentVolumeReclaimPolicy: "Delete", storageClassName: "local-path" },
      status: { phase: "Bound" },
    });
    expect(files.directories.get(path)).toBe(0o777);
    expect((await eventReasons("data")).sort()).toEqual([
      "ExternalProvisioning",
      "Provisioning",
      "ProvisioningSucceeded",
      "WaitForFirstConsumer",
      "WaitForPodScheduled",
    ]);
    await files.writeFile(`${path}/file`, new Uint8Array([1]), 0o644);

    await complete(client.delete(podKind, podRef));
    await until("the deletion of the pod", isGone(podKind, podRef));
    node.cutPower();
    node.docker.restart();
    await start();
    await complete(client.create(podKind, pod));
    await until("a pod that runs", isRunning);
    const mounts = [...node.docker.containers.values()].flatMap(({ config }) => config.mounts);
    expect(mounts).toContainEqual({ hostPath: path, containerPath: "/v", readOnly: false });
    expect(await files.list(path)).toEqual(["file"]);

    // A deleted claim and its data stay while a pod uses them.
    await complete(client.delete(persistentVolumeClaimKind, claimRef));
    await clock.advance(10_000);
    expect(await files.list(path)).toEqual(["file"]);
    await complete(client.delete(podKind, podRef));
    await until("the deletion of the claim", isGone(persistentVolumeClaimKind, claimRef));
    await until("the deletion of the volume", async () => (await client.list(persistentVolumeKind)).items.length === 0);
    expect(await files.list(storageDirectory)).toEqual([".trash"]);
  });
});

test("data is kept while a container uses it, even after its pod is force-deleted", async () => {
  await simulate(1, async (sim) => {
    const { node, client, clock, files, complete, until, isRunning, volumes } = await boot(sim);
    await complete(client.create(persistentVolumeClaimKind, claim()));
    await complete(client.create(podKind, pod));
    await until("a pod that runs", isRunning);
    const path = (await complete(volumes()))[0]?.spec.local?.path ?? "";
    await files.writeFile(`${path}/file`, new Uint8Array([1]), 0o644);
    // Docker cannot stop the container, so it keeps running after its pod is deleted from the API.
    node.docker.setFailureRate("stop", 1);
    await complete(client.delete(podKind, podRef, { gracePeriodSeconds: 0 }));
    await complete(client.delete(persistentVolumeClaimKind, claimRef));
    await clock.advance(30_000);
    expect((await complete(volumes()))[0]?.status.phase).toBe("Released");
    expect(await files.list(path)).toEqual(["file"]);
    node.docker.setFailureRate("stop", 0);
    await until("the deletion of the volume", async () => (await volumes()).length === 0);
    expect([...node.docker.containers.values()].filter(({ state }) => state === "running")).toEqual([]);
    expect(await files.list(storageDirectory)).toEqual([".trash"]);
  });
});

test("a StorageClass sets a volume's directory and reclaim policy", async () => {
  await simulate(1, async (sim) => {
    const { client, clock, files, complete, until, isRunning, isGone, volumes } = await boot(sim);
    const ssd = {
      metadata: { name: "ssd" },
      provisioner: "rancher.io/local-path",
      reclaimPolicy: "Retain",
      parameters: { nodePath: "/mnt/ssd" },
    };
    // With Immediate binding, the node is chosen without waiting for a pod.
    await complete(client.create(storageClassKind, ssd));
    await complete(client.create(persistentVolumeClaimKind, claim({ storageClassName: "ssd" })));
    await until(
      "a volume",
      async () => (await client.get(persistentVolumeClaimKind, claimRef)).status.phase === "Bound",
    );
    await complete(client.create(podKind, pod));
    await until("a pod that runs", isRunning);
    const [volume] = await complete(volumes());
    const path = volume?.spec.local?.path ?? "";
    expect(path).toStartWith("/mnt/ssd/pvc-");
    await files.writeFile(`${path}/file`, new Uint8Array([1]), 0o644);
    await complete(client.delete(podKind, podRef));
    await complete(client.delete(persistentVolumeClaimKind, claimRef));
    await until("the deletion of the claim", isGone(persistentVolumeClaimKind, claimRef));
    await until("a released volume", async () => (await volumes())[0]?.status.phase === "Released");
    await clock.advance(10_000);
    expect(await files.list(path)).toEqual(["file"]);
    await complete(client.delete(persistentVolumeKind, { name: volume?.metadata.name ?? "" }));
    await until("the deletion of the volume", async () => (await volumes()).length === 0);
    expect(await files.list(path)).toEqual(["file"]);
  });
});

test("a manually created hostPath volume is deleted with its claim only if it is below /tmp", async () => {
  await simulate(1, async (sim) => {
    const { client, files, complete, until } = await boot(sim);
    const createBound = async (name: string, path: string) => {
      const metadata = { namespace, name };
      const spec = { ...claim().spec, storageClassName: "", volumeName: name };
      await files.writeFile(`${path}/file`, new Uint8Array([1]), 0o644);
      await client.create(persistentVolumeKind, {
        metadata: { name },
        spec: {
          accessModes: ["ReadWriteOnce"],
          capacity: { storage: "1Gi" },
          hostPath: { path },
          persistentVolumeReclaimPolicy: "Delete",
        },
      });
      await client.create(persistentVolumeClaimKind, { metadata, spec });
    };
    const phase = async (name: string) => (await client.get(persistentVolumeKind, { name })).status.phase;
    for (const [name, path] of [
      ["scratch", "/tmp/scratch"],
      ["important", "/srv/important"],
    ] as const) {
      await complete(createBound(name, path));
      await until("a bound volume", async () => (await phase(name)) === "Bound");
      await complete(client.delete(persistentVolumeClaimKind, { namespace, name }));
    }
    await until("a failure", async () => (await phase("important")) === "Failed");
    await until("one volume", async () => (await client.list(persistentVolumeKind)).items.length === 1);
    expect([await files.list("/tmp"), await files.list("/srv/important")]).toEqual([[], ["file"]]);
  });
});

test("expanding a claim raises its directory's quota", async () => {
  await simulate(1, async (sim) => {
    const { node, client, complete, until, isRunning, volumes } = await boot(sim);
    node.storageDirectories.hasQuotas = true;
    await complete(client.create(persistentVolumeClaimKind, claim()));
    await complete(client.create(podKind, pod));
    await until("a pod that runs", isRunning);
    const limits = () => [...node.storageDirectories.quotaBytes.values()];
    expect(limits()).toEqual([2 ** 30]);
    const expansion = { spec: { resources: { requests: { storage: "3Gi" } } } };
    await complete(client.patch(persistentVolumeClaimKind, claimRef, "application/merge-patch+json", expansion));
    const size = async () => (await client.get(persistentVolumeClaimKind, claimRef)).status.capacity?.storage;
    await until("a larger volume", async () => (await size()) === "3Gi");
    expect([(await complete(volumes()))[0]?.spec.capacity, limits()]).toEqual([{ storage: "3Gi" }, [3 * 2 ** 30]]);
  });
});

test("provisioning failures are reported as events and retried", async () => {
  await simulate(1, async (sim) => {
    const { node, client, complete, until, isRunning, volumes, clock } = await boot(sim);
    const messages = async () =>
      (await client.list(eventKind)).items
        .filter(({ reason }) => reason === "ProvisioningFailed")
        .map(({ message }) => message);
    node.storageDirectories.createError = "EROFS: read-only file system, mkdir";
    await complete(client.create(persistentVolumeClaimKind, claim()));
    await complete(client.create(podKind, pod));
    await until("a failure", async () => (await messages()).length > 0);
    const prefix = 'failed to provision volume with StorageClass "local-path": ';
    expect(await complete(messages())).toEqual([`${prefix}EROFS: read-only file system, mkdir`]);
    node.storageDirectories.createError = undefined;
    await until("a pod that runs", isRunning);
    const sharedClaim = { ...claim({ accessModes: ["ReadWriteMany"] }), metadata: { namespace, name: "shared" } };
    await complete(client.create(persistentVolumeClaimKind, sharedClaim));
    const volume = { name: "v", persistentVolumeClaim: { claimName: "shared" } };
    const otherPod = {
      metadata: { namespace, name: "other" },
      spec: { ...pod.spec, containers: pod.spec?.containers ?? [], volumes: [volume] },
    };
    await complete(client.create(podKind, otherPod));
    await clock.advance(5000);
    expect(await complete(messages())).toContain(
      `${prefix}its volumes are directories on one node: use access mode ReadWriteOnce or ReadWriteOncePod, not ReadWriteMany`,
    );
    expect(await complete(volumes())).toHaveLength(1);
  });
});

test("volumes stay consistent if the node is killed at a random time", async () => {
  for (let seed = 1; seed <= 3; seed++)
    await simulate(seed, async (sim) => {
      const { random } = sim;
      const { node, client, clock, files, complete, start, until, volumes } = await boot(sim);
      const names = ["a", "b", "c"];
      const claimNames = names.map((name) => ({ namespace, name }));
      const create = async (name: string) => {
        const volume = { name: "v", persistentVolumeClaim: { claimName: name } };
        const spec = { ...pod.spec, containers: pod.spec?.containers ?? [], volumes: [volume] };
        await client.create(persistentVolumeClaimKind, { ...claim(), metadata: { namespace, name } });
        await client.create(podKind, { metadata: { namespace, name }, spec });
      };
      const killAndRestart = async () => {
        await clock.advance(random.between(1, 600));
        node.kill();
        await start();
      };
      for (const name of names) {
        await complete(create(name));
        await killAndRestart();
      }
      const isBound = async (name: string) =>
        (await client.get(persistentVolumeClaimKind, { namespace, name })).status.phase === "Bound";
      for (const name of names) await until("a bound claim", () => isBound(name));
      for (const volume of await complete(volumes()))
        await files.writeFile(`${volume.spec.local?.path}/file`, new Uint8Array([1]), 0o644);
      const [first, ...remainingClaims] = claimNames;
      if (first === undefined) return;
      await complete(client.delete(podKind, first));
      await complete(client.delete(persistentVolumeClaimKind, first));
      for (let times = 0; times < 4; times++) await killAndRestart();
      await until(
        "the deletion of one volume",
        async () => (await client.list(persistentVolumeKind)).items.length === 2,
      );
      const paths = (await complete(volumes())).map(({ spec }) => spec.local?.path ?? "");
      expect(paths.map((path) => path.split("_").at(-1)).sort()).toEqual(remainingClaims.map(({ name }) => name));
      expect((await files.list(storageDirectory)).map((directory) => `${storageDirectory}/${directory}`)).toEqual(
        [`${storageDirectory}/.trash`, ...paths].sort(),
      );
      for (const path of paths) expect(await files.list(path)).toEqual(["file"]);
    });
});

test("no container starts on a volume with a hold annotation, even after a power cut", async () => {
  await simulate(1, async (sim) => {
    const { node, client, clock, complete, start, until, isRunning, volumes } = await boot(sim);
    await complete(client.create(persistentVolumeClaimKind, claim()));
    await complete(client.create(podKind, pod));
    await until("a pod that runs", isRunning);
    const name = (await complete(volumes()))[0]?.metadata.name ?? "";
    const running = () =>
      [...node.docker.containers.values()].filter(
        ({ state, config }) => state === "running" && config.name === "nginx",
      );
    // A hold locks a volume against pods during a maintenance operation. `finish` is the command that completes the
    // operation.
    await complete(
      takeHold({ client, clock }, name, { operation: "test", reason: "of a test", finish: "wherry finish" }),
    );
    node.docker.kill(running()[0]?.id ?? "");
    await clock.advance(60_000);
    expect(running()).toEqual([]);
    const { items } = await complete(client.list(eventKind));
    expect(items.find(({ reason }) => reason === "FailedMount")?.message).toContain('finish it with "wherry finish"');
    node.cutPower();
    node.docker.restart();
    await start();
    await clock.advance(60_000);
    expect(running()).toEqual([]);
    await complete(releaseHold({ client, clock }, name, "test"));
    await until("a container that runs", async () => running().length === 1);
  });
});
